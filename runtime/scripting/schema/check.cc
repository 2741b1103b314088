/* check.cc - whether bytes are what a schema says, and nothing else: for a schema that has changed.
 *
 * Refused, with the path of the field: fields that the schema does not know or knows as something else,
 * numbers that are none of their enum or too wide for their field, texts that are not UTF-8. Not seen,
 * because the bytes do not show it: a field that has another name or meaning now, signed numbers that became
 * unsigned. */
#include <google/protobuf/unknown_field_set.h>

#include "scripting/schema/protobuf.h"

namespace {

using gpb::FieldDescriptor;

std::string step_of(const FieldDescriptor *field, int index) {
  std::string step = "." + holt__field_key(field);
  if (index >= 0) step += "[" + std::to_string(index + 1) + "]";
  return step;
}

class Checker {
public:
  explicit Checker(const holt_schema *schema) : schema_(schema) {}
  bool message(const gpb::Message &message);
  std::string path, problem;

private:
  bool fail(const std::string &step, const std::string &what) {
    path = step;
    problem = what;
    return false;
  }
  bool unknown(const gpb::Descriptor *type, const gpb::UnknownField &field);
  bool item(const gpb::Message &message, const FieldDescriptor *field, int index);

  const holt_schema *schema_;
};

const char *wire_word(const gpb::UnknownField &field) {
  switch (field.type()) {
  case gpb::UnknownField::TYPE_VARINT:
    return "a varint";
  case gpb::UnknownField::TYPE_FIXED32:
    return "4 bytes";
  case gpb::UnknownField::TYPE_FIXED64:
    return "8 bytes";
  case gpb::UnknownField::TYPE_LENGTH_DELIMITED:
    return "a run of bytes";
  default:
    return "a group";
  }
}

bool Checker::unknown(const gpb::Descriptor *type, const gpb::UnknownField &unknown) {
  const FieldDescriptor *field = type->FindFieldByNumber(unknown.number());
  if (field == nullptr)
    return fail("", "field number " + std::to_string(unknown.number()) + " is there, " + wire_word(unknown) +
                        ", but message " + holt__short_name(type) + " has none of that number");
  return fail(step_of(field, -1), std::string("the bytes hold ") + wire_word(unknown) + ", the schema says " +
                                      holt__type_name(schema_, field));
}

bool Checker::item(const gpb::Message &message, const FieldDescriptor *field, int index) {
  const gpb::Reflection *r = message.GetReflection();
  bool is_item = index >= 0;
  std::string scratch;
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
    if (this->message(is_item ? r->GetRepeatedMessage(message, field, index) : r->GetMessage(message, field)))
      return true;
    path.insert(0, step_of(field, index));
    return false;
  }
  const gpb::EnumDescriptor *type = holt__enum_of(schema_, field);
  if (type != nullptr) {
    int number =
        field->cpp_type() != FieldDescriptor::CPPTYPE_ENUM
            ? (is_item ? r->GetRepeatedInt32(message, field, index) : r->GetInt32(message, field))
            : (is_item ? r->GetRepeatedEnumValue(message, field, index) : r->GetEnumValue(message, field));
    if (type->FindValueByNumber(number) == nullptr)
      return fail(step_of(field, index),
                  "enum " + std::string(type->name()) + " has no value " + std::to_string(number));
  }
  if (field->type() == FieldDescriptor::TYPE_STRING) {
    const std::string &text = is_item ? r->GetRepeatedStringReference(message, field, index, &scratch)
                                      : r->GetStringReference(message, field, &scratch);
    if (!holt__is_utf8(text.data(), text.size()))
      return fail(step_of(field, index), "expected UTF-8, found " + holt__quoted(text.data(), text.size()));
  }
  return true;
}

bool Checker::message(const gpb::Message &message) {
  const gpb::Reflection *reflection = message.GetReflection();
  const gpb::UnknownFieldSet &rest = reflection->GetUnknownFields(message);
  if (!rest.empty()) return unknown(message.GetDescriptor(), rest.field(0));
  std::vector<const FieldDescriptor *> present;
  reflection->ListFields(message, &present);
  for (const FieldDescriptor *field : present) {
    int count = field->is_repeated() ? reflection->FieldSize(message, field) : 0;
    if (!field->is_repeated() && !item(message, field, -1)) return false;
    for (int i = 0; i < count; i++)
      if (!item(message, field, i)) return false;
  }
  return true;
}

} // namespace

int holt__schema_check(const holt_schema *schema, int message, const char *bytes, size_t len,
                       holt_schema_answer *answer) {
  return holt__guard(answer, [&]() -> int {
    std::unique_ptr<gpb::Message> object = holt__read(schema, message, bytes, len, answer);
    if (object == nullptr) return HOLT_SCHEMA_REFUSED;
    Checker checker(schema);
    if (checker.message(*object))
      return holt__refuse_misfit(schema, message, bytes, len, answer) ? HOLT_SCHEMA_REFUSED : HOLT_SCHEMA_OK;
    return holt__refuse(answer,
                        holt__short_name(schema->messages[message]) + checker.path + ": " + checker.problem);
  });
}
