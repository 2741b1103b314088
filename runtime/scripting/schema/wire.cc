/* wire.cc - descriptors for reading and writing messages, in which a proto2 enum is an int32.
 *
 * - Every file is copied, the enum fields of proto2 files are changed, and the copy is built.
 * - A walk over both versions records the enum of each changed field.
 * A schema without such fields needs no copy. */
#include "scripting/schema/protobuf.h"

namespace {

using gpb::FieldDescriptor;

bool is_closed(const FieldDescriptor *field) {
  return field->cpp_type() == FieldDescriptor::CPPTYPE_ENUM && !holt__is_proto3(field->file());
}

void open_field(const FieldDescriptor *field, gpb::FieldDescriptorProto *proto) {
  if (!is_closed(field)) return;
  proto->set_type(gpb::FieldDescriptorProto::TYPE_INT32);
  proto->clear_type_name();
  proto->clear_default_value();
  if (!field->is_repeated() && field->default_value_enum()->number() != 0)
    proto->set_default_value(std::to_string(field->default_value_enum()->number()));
}

void open_message(const gpb::Descriptor *type, gpb::DescriptorProto *proto) {
  for (int i = 0; i < type->field_count(); i++) open_field(type->field(i), proto->mutable_field(i));
  for (int i = 0; i < type->extension_count(); i++)
    open_field(type->extension(i), proto->mutable_extension(i));
  for (int i = 0; i < type->nested_type_count(); i++)
    open_message(type->nested_type(i), proto->mutable_nested_type(i));
}

void note(holt_schema *schema, const FieldDescriptor *field, const FieldDescriptor *wire) {
  if (is_closed(field)) schema->enums[wire] = field->enum_type();
}

void note_message(holt_schema *schema, const gpb::Descriptor *type, const gpb::Descriptor *wire) {
  for (int i = 0; i < type->field_count(); i++) note(schema, type->field(i), wire->field(i));
  for (int i = 0; i < type->extension_count(); i++) note(schema, type->extension(i), wire->extension(i));
  for (int i = 0; i < type->nested_type_count(); i++)
    note_message(schema, type->nested_type(i), wire->nested_type(i));
}

bool has_closed(const gpb::Descriptor *type) {
  for (int i = 0; i < type->field_count(); i++)
    if (is_closed(type->field(i))) return true;
  for (int i = 0; i < type->extension_count(); i++)
    if (is_closed(type->extension(i))) return true;
  for (int i = 0; i < type->nested_type_count(); i++)
    if (has_closed(type->nested_type(i))) return true;
  return false;
}

bool has_closed(const gpb::FileDescriptor *file) {
  for (int i = 0; i < file->extension_count(); i++)
    if (is_closed(file->extension(i))) return true;
  for (int i = 0; i < file->message_type_count(); i++)
    if (has_closed(file->message_type(i))) return true;
  return false;
}

} // namespace

bool holt__build_wire(holt_schema *schema) {
  bool is_needed = false;
  for (const gpb::FileDescriptor *file : schema->files) is_needed = is_needed || has_closed(file);
  for (const gpb::FileDescriptor *file : schema->files) {
    if (!is_needed) break;
    gpb::FileDescriptorProto proto;
    file->CopyTo(&proto);
    for (int i = 0; i < file->extension_count(); i++)
      open_field(file->extension(i), proto.mutable_extension(i));
    for (int i = 0; i < file->message_type_count(); i++)
      open_message(file->message_type(i), proto.mutable_message_type(i));
    const gpb::FileDescriptor *wire = schema->wire.BuildFile(proto);
    if (wire == nullptr) return false;
    for (int i = 0; i < file->extension_count(); i++) note(schema, file->extension(i), wire->extension(i));
    for (int i = 0; i < file->message_type_count(); i++)
      note_message(schema, file->message_type(i), wire->message_type(i));
  }
  return true;
}

const gpb::EnumDescriptor *holt__enum_of(const holt_schema *schema, const FieldDescriptor *field) {
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_ENUM) return field->enum_type();
  if (schema->enums.empty() || field->cpp_type() != FieldDescriptor::CPPTYPE_INT32) return nullptr;
  auto found = schema->enums.find(field);
  return found != schema->enums.end() ? found->second : nullptr;
}

std::string holt__type_name(const holt_schema *schema, const FieldDescriptor *field) {
  return holt__enum_of(schema, field) != nullptr ? "enum" : std::string(field->type_name());
}

bool holt__tells_absence(const FieldDescriptor *field) {
  return field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE || field->containing_oneof() != nullptr;
}
