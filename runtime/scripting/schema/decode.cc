/* decode.cc - the bytes of a message to a table of a script, and whether bytes are what a schema says.
 *
 * - libprotobuf reads the bytes into a message; cut off, malformed or too deep: refused.
 * - decode walks over its fields. What the schema does not know is kept as bytes, for encode.
 * - check walks over the same and refuses just that: unknown fields, fields of another type, numbers that
 *   are none of their enum. */
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/unknown_field_set.h>

#include <optional>

#include "scripting/schema/protobuf.h"

namespace {

using gpb::FieldDescriptor;

/* --- Values --------------------------------------------------------------------------------------- */

class Decoder {
public:
  Decoder(const holt_schema *schema, holt_schema_answer *answer, bool has_defaults, const gpb::Message &root,
          std::string_view input)
      : schema_(schema), answer_(answer), has_defaults_(has_defaults), root_(root), input_(input) {}
  holt_value table(const gpb::Message &message);

private:
  holt_value one(const gpb::Message &message, const FieldDescriptor *field, int index);
  holt_value list(const gpb::Message &message, const FieldDescriptor *field, int count);
  holt_value map(const gpb::Message &message, const FieldDescriptor *field, int count);
  bool field(const gpb::Message &message, const FieldDescriptor *field, holt_value *out);
  holt_value whole(uint64_t number);
  holt_value name_of(const FieldDescriptor *field, int number);
  std::string leading_choices(const gpb::Message &message);

  const holt_schema *schema_;
  holt_schema_answer *answer_;
  bool has_defaults_;
  const gpb::Message &root_;
  std::string_view input_;
  std::optional<bool> has_usual_order_; /* Whether libprotobuf would write the input as it is. */
};

/* From 2^63 on no integer of Lua: as decimal digits. */
holt_value Decoder::whole(uint64_t number) {
  if (number <= static_cast<uint64_t>(INT64_MAX)) return holt__integer(static_cast<int64_t>(number));
  return holt__text(answer_, std::to_string(number));
}

/* The name of an enum's value; a number without a name, and any other number, stays a number. */
holt_value Decoder::name_of(const FieldDescriptor *field, int number) {
  const gpb::EnumDescriptor *type = holt__enum_of(schema_, field);
  const gpb::EnumValueDescriptor *value = type != nullptr ? type->FindValueByNumber(number) : nullptr;
  return value != nullptr ? holt__borrowed(value->name()) : holt__integer(number);
}

/* The value of a field, or of its item `index`. */
holt_value Decoder::one(const gpb::Message &message, const FieldDescriptor *field, int index) {
  const gpb::Reflection *r = message.GetReflection();
  bool is_item = index >= 0;
  std::string scratch;
  switch (field->cpp_type()) {
  case FieldDescriptor::CPPTYPE_INT32:
    return name_of(field, is_item ? r->GetRepeatedInt32(message, field, index) : r->GetInt32(message, field));
  case FieldDescriptor::CPPTYPE_UINT32:
    return holt__integer(is_item ? r->GetRepeatedUInt32(message, field, index)
                                 : r->GetUInt32(message, field));
  case FieldDescriptor::CPPTYPE_INT64:
    return holt__integer(is_item ? r->GetRepeatedInt64(message, field, index) : r->GetInt64(message, field));
  case FieldDescriptor::CPPTYPE_UINT64:
    return whole(is_item ? r->GetRepeatedUInt64(message, field, index) : r->GetUInt64(message, field));
  case FieldDescriptor::CPPTYPE_DOUBLE:
    return holt__number(is_item ? r->GetRepeatedDouble(message, field, index) : r->GetDouble(message, field));
  case FieldDescriptor::CPPTYPE_FLOAT:
    return holt__number(static_cast<double>(is_item ? r->GetRepeatedFloat(message, field, index)
                                                    : r->GetFloat(message, field)));
  case FieldDescriptor::CPPTYPE_BOOL:
    return holt__boolean(is_item ? r->GetRepeatedBool(message, field, index) : r->GetBool(message, field));
  case FieldDescriptor::CPPTYPE_ENUM:
    return name_of(field, is_item ? r->GetRepeatedEnumValue(message, field, index)
                                  : r->GetEnumValue(message, field));
  case FieldDescriptor::CPPTYPE_STRING:
    return holt__text(answer_, is_item ? r->GetRepeatedStringReference(message, field, index, &scratch)
                                       : r->GetStringReference(message, field, &scratch));
  case FieldDescriptor::CPPTYPE_MESSAGE:
    return table(is_item ? r->GetRepeatedMessage(message, field, index) : r->GetMessage(message, field));
  }
  return holt__null();
}

holt_value Decoder::list(const gpb::Message &message, const FieldDescriptor *field, int count) {
  holt_value value = {};
  value.type = HOLT_VALUE_LIST;
  value.count = static_cast<uint32_t>(count);
  value.as.items =
      static_cast<holt_value *>(holt__room(answer_, static_cast<size_t>(count) * sizeof(holt_value)));
  for (int i = 0; i < count; i++) value.as.items[i] = one(message, field, i);
  return value;
}

holt_value Decoder::map(const gpb::Message &message, const FieldDescriptor *field, int count) {
  const gpb::Reflection *reflection = message.GetReflection();
  std::vector<holt_value> pairs;
  for (int i = 0; i < count; i++) {
    const gpb::Message &entry = reflection->GetRepeatedMessage(message, field, i);
    pairs.push_back(one(entry, field->message_type()->map_key(), -1));
    pairs.push_back(one(entry, field->message_type()->map_value(), -1));
  }
  return holt__table(answer_, pairs);
}

/* Whether the table shall have this field, and its value. */
bool Decoder::field(const gpb::Message &message, const FieldDescriptor *field, holt_value *out) {
  const gpb::Reflection *reflection = message.GetReflection();
  if (field->is_repeated()) {
    int count = reflection->FieldSize(message, field);
    if (count == 0 && !has_defaults_) return false;
    *out = field->is_map() ? map(message, field, count) : list(message, field, count);
    return true;
  }
  bool is_there = reflection->HasField(message, field);
  if (!is_there && (holt__tells_absence(field) || !has_defaults_)) return false;
  *out = one(message, field, -1);
  return true;
}

/* The numbers of the choices that are known to stand before the unknown fields. libprotobuf does not say
 * where it has read a field, but it writes unknown fields last. */
std::string Decoder::leading_choices(const gpb::Message &message) {
  std::string numbers = ",";
  for (const FieldDescriptor *choice : holt__choices(message)) {
    if (!has_usual_order_.has_value()) has_usual_order_ = holt__serialize(root_) == input_;
    if (*has_usual_order_) numbers += std::to_string(choice->number()) + ",";
  }
  return numbers;
}

holt_value Decoder::table(const gpb::Message &message) {
  const gpb::Descriptor *type = message.GetDescriptor();
  std::vector<holt_value> pairs;
  holt_value value;
  for (int i = 0; i < type->field_count(); i++) {
    if (!field(message, type->field(i), &value)) continue;
    pairs.push_back(holt__borrowed(type->field(i)->name()));
    pairs.push_back(value);
  }
  if (type->extension_range_count() > 0) {
    std::vector<const FieldDescriptor *> present;
    message.GetReflection()->ListFields(message, &present);
    for (const FieldDescriptor *extension : present) {
      if (!extension->is_extension() || !field(message, extension, &value)) continue;
      pairs.push_back(holt__text(answer_, holt__field_key(extension)));
      pairs.push_back(value);
    }
  }
  const gpb::UnknownFieldSet &unknown = message.GetReflection()->GetUnknownFields(message);
  std::string bytes;
  if (!unknown.empty() && unknown.SerializeToString(&bytes)) {
    holt_value key = {};
    key.type = HOLT_VALUE_UNKNOWN_FIELDS;
    pairs.push_back(key);
    pairs.push_back(
        holt__text(answer_, holt__short_name(type) + '\0' + leading_choices(message) + '\0' + bytes));
  }
  return holt__table(answer_, pairs);
}

} // namespace

/* --- Reading -------------------------------------------------------------------------------------- */

std::unique_ptr<gpb::Message> holt__read(const holt_schema *schema, int number, const char *bytes, size_t len,
                                         holt_schema_answer *answer) {
  const std::string name = holt__short_name(schema->messages[number]);
  if (len > HOLT_SCHEMA_BYTES_MAX) {
    holt__refuse(answer, name + ": longer than 64 MiB");
    return nullptr;
  }
  std::unique_ptr<gpb::Message> message(holt__new_message(schema, number));
  gpb::io::CodedInputStream in(reinterpret_cast<const uint8_t *>(bytes), static_cast<int>(len));
  in.SetRecursionLimit(HOLT_SCHEMA_DEPTH_MAX);
  if (!message->ParsePartialFromCodedStream(&in) || !in.ConsumedEntireMessage()) {
    holt__refuse(answer, name + ": the bytes are no such message; cut off, damaged, or of another type");
    return nullptr;
  }
  if (!message->IsInitialized()) {
    std::vector<std::string> missing;
    message->FindInitializationErrors(&missing);
    holt__refuse(answer, name + "." + (missing.empty() ? "?" : missing[0]) + ": required, but missing");
    return nullptr;
  }
  return message;
}

int holt__schema_decode(const holt_schema *schema, int message, const char *bytes, size_t len,
                        bool has_defaults, holt_schema_answer *answer) {
  return holt__guard(answer, [&]() -> int {
    if (holt__refuse_misfit(schema, message, bytes, len, answer)) return HOLT_SCHEMA_REFUSED;
    std::unique_ptr<gpb::Message> object = holt__read(schema, message, bytes, len, answer);
    if (object == nullptr) return HOLT_SCHEMA_REFUSED;
    answer->value = Decoder(schema, answer, has_defaults, *object, {bytes, len}).table(*object);
    return HOLT_SCHEMA_OK;
  });
}
