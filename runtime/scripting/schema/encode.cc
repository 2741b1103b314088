/* encode.cc - a table of a script to the bytes of a message.
 *
 * - The keys of the table are looked up in the message; one that is none of its fields is refused.
 * - Fields are filled in the order of the schema, so that of several mistakes always the same one is told.
 * - The message is written with fields by number and maps by key: equal values, equal bytes.
 * A mistake is told where it lies; on the way out every level puts its step in front of the path. */
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstring>
#include <limits>
#include <memory>

#include "scripting/schema/protobuf.h"

namespace {

using gpb::FieldDescriptor;

std::string describe(const holt_value &value) {
  char number[40];
  switch (value.type) {
  case HOLT_VALUE_NULL:
    return "null";
  case HOLT_VALUE_BOOLEAN:
    return value.as.boolean ? "true" : "false";
  case HOLT_VALUE_INTEGER:
    return std::to_string(value.as.integer);
  case HOLT_VALUE_FLOAT:
    snprintf(number, sizeof number, "%.14g", value.as.number);
    return number;
  case HOLT_VALUE_STRING:
    return "string " + holt__quoted(value.as.text.data, value.as.text.len);
  case HOLT_VALUE_LIST:
    return value.count == 0 ? "an empty table" : "a list";
  case HOLT_VALUE_TABLE:
    return "a table";
  default:
    return "a " + std::string(value.as.text.data, value.as.text.len);
  }
}

std::string step_of(const FieldDescriptor *field) {
  return "." + holt__field_key(field);
}

std::string step_of(const holt_value &key) {
  return "[" +
         (key.type == HOLT_VALUE_STRING ? holt__quoted(key.as.text.data, key.as.text.len) : describe(key)) +
         "]";
}

struct Pair { /* of a map */
  holt_value key;
  const holt_value *value;
};

class Encoder {
public:
  explicit Encoder(const holt_schema *schema) : schema_(schema) {}
  bool fill(gpb::Message *message, const holt_value &value, int depth);
  std::string path, problem;

private:
  bool fail(const std::string &what) {
    problem = what;
    return false;
  }
  bool fail_at(const std::string &step, const std::string &what) {
    path = step;
    return fail(what);
  }
  bool under(const std::string &step) { /* on the way out of a failure */
    path.insert(0, step);
    return false;
  }
  bool expected(const std::string &what, const holt_value &value) {
    return fail("expected " + what + ", found " + describe(value));
  }
  const FieldDescriptor *find_field(const gpb::Descriptor *type, const holt_value &key);
  bool no_such_field(const gpb::Descriptor *type, const std::string &name);
  bool put(gpb::Message *message, const FieldDescriptor *field, const holt_value &value, int depth);
  bool put_list(gpb::Message *message, const FieldDescriptor *field, const holt_value &value, int depth);
  bool put_map(gpb::Message *message, const FieldDescriptor *field, const holt_value &value, int depth);
  bool put_pair(gpb::Message *entry, const FieldDescriptor *field, const Pair &pair, int depth);
  bool put_text(gpb::Message *message, const FieldDescriptor *field, const holt_value &value);
  bool put_enum(gpb::Message *message, const FieldDescriptor *field, const holt_value &value);
  bool put_float(gpb::Message *message, const FieldDescriptor *field, const holt_value &value);
  bool whole(const FieldDescriptor *field, const holt_value &value, int64_t min, uint64_t max, int64_t *out);
  bool whole_from_text(const FieldDescriptor *field, const holt_value &value, int64_t *out);

  const holt_schema *schema_;
};

/* --- Numbers -------------------------------------------------------------------------------------- */

/* Parse the whole text as a number: std::errc{}, result_out_of_range, or invalid_argument if it is not a
 * number. */
template <typename Number> std::errc parse(const holt_value &value, Number *out) {
  const char *end = value.as.text.data + value.as.text.len;
  std::from_chars_result result = std::from_chars(value.as.text.data, end, *out);
  return result.ptr == end ? result.ec : std::errc::invalid_argument;
}

bool is_wide(const FieldDescriptor *field) {
  return field->cpp_type() == FieldDescriptor::CPPTYPE_INT64 ||
         field->cpp_type() == FieldDescriptor::CPPTYPE_UINT64;
}

/* A 64-bit field accepts a string of decimal digits. JSON uses that form, and so does decode for numbers that
 * do not fit into a Lua integer. */
bool Encoder::whole_from_text(const FieldDescriptor *field, const holt_value &value, int64_t *out) {
  uint64_t unsigned_out = 0;
  bool is_signed = field->cpp_type() == FieldDescriptor::CPPTYPE_INT64;
  bool is_negative = value.as.text.len > 1 && value.as.text.data[0] == '-';
  std::errc ended = is_signed || is_negative ? parse(value, out) : parse(value, &unsigned_out);
  if (ended == std::errc::invalid_argument) return expected("a whole number", value);
  if (ended == std::errc::result_out_of_range || (!is_signed && is_negative && *out != 0))
    return fail("out of the range of " + std::string(field->type_name()) + ": " + describe(value));
  if (!is_signed && !is_negative) *out = static_cast<int64_t>(unsigned_out);
  return true;
}

/* The bits of a whole number from `min` to `max`; with max > INT64_MAX they are those of a uint64. */
bool Encoder::whole(const FieldDescriptor *field, const holt_value &value, int64_t min, uint64_t max,
                    int64_t *out) {
  if (value.type == HOLT_VALUE_STRING && is_wide(field)) return whole_from_text(field, value, out);
  int64_t number = 0;
  if (value.type == HOLT_VALUE_INTEGER) {
    number = value.as.integer;
  } else if (value.type == HOLT_VALUE_FLOAT && value.as.number == std::floor(value.as.number) &&
             std::isfinite(value.as.number)) {
    double top = max > static_cast<uint64_t>(INT64_MAX) ? 18446744073709551616.0 : 9223372036854775808.0;
    if (value.as.number < -9223372036854775808.0 || value.as.number >= top)
      return fail("out of the range of " + std::string(field->type_name()) + ": " + describe(value));
    if (value.as.number >= 9223372036854775808.0) {
      *out = static_cast<int64_t>(static_cast<uint64_t>(value.as.number));
      return true;
    }
    number = static_cast<int64_t>(value.as.number);
  } else {
    return expected("a whole number", value);
  }
  if (number < min || (number > 0 && static_cast<uint64_t>(number) > max))
    return fail("out of the range of " + std::string(field->type_name()) + ": " + describe(value));
  *out = number;
  return true;
}

bool Encoder::put_float(gpb::Message *message, const FieldDescriptor *field, const holt_value &value) {
  const gpb::Reflection *reflection = message->GetReflection();
  if (value.type != HOLT_VALUE_INTEGER && value.type != HOLT_VALUE_FLOAT) return expected("a number", value);
  double number = value.type == HOLT_VALUE_INTEGER ? static_cast<double>(value.as.integer) : value.as.number;
  if (value.type == HOLT_VALUE_INTEGER &&
      (number >= 9223372036854775808.0 || static_cast<int64_t>(number) != value.as.integer))
    return fail("a " + std::string(field->type_name()) + " cannot hold " + describe(value) + " exactly");
  if (std::isnan(number)) number = std::numeric_limits<double>::quiet_NaN(); /* one form */
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_DOUBLE) {
    field->is_repeated() ? reflection->AddDouble(message, field, number)
                         : reflection->SetDouble(message, field, number);
    return true;
  }
  if (std::isfinite(number) && std::fabs(number) > std::numeric_limits<float>::max())
    return fail("out of the range of float: " + describe(value));
  float small = static_cast<float>(number);
  field->is_repeated() ? reflection->AddFloat(message, field, small)
                       : reflection->SetFloat(message, field, small);
  return true;
}

/* --- Texts and enums ------------------------------------------------------------------------------ */

bool Encoder::put_text(gpb::Message *message, const FieldDescriptor *field, const holt_value &value) {
  const gpb::Reflection *reflection = message->GetReflection();
  if (value.type != HOLT_VALUE_STRING) return expected("a string", value);
  if (field->type() == FieldDescriptor::TYPE_STRING && !holt__is_utf8(value.as.text.data, value.as.text.len))
    return fail("expected UTF-8, found string " + holt__quoted(value.as.text.data, value.as.text.len) +
                "; the type bytes takes anything");
  std::string text(value.as.text.data, value.as.text.len);
  if (field->is_repeated())
    reflection->AddString(message, field, std::move(text));
  else
    reflection->SetString(message, field, std::move(text));
  return true;
}

bool Encoder::put_enum(gpb::Message *message, const FieldDescriptor *field, const holt_value &value) {
  const gpb::EnumDescriptor *type = holt__enum_of(schema_, field);
  int64_t number = 0;
  if (value.type == HOLT_VALUE_STRING) {
    std::string name(value.as.text.data, value.as.text.len);
    const gpb::EnumValueDescriptor *found = type->FindValueByName(name);
    if (found == nullptr) {
      std::vector<std::string> known;
      known.reserve(static_cast<size_t>(type->value_count()));
      for (int i = 0; i < type->value_count(); i++) known.emplace_back(type->value(i)->name());
      return fail("enum " + std::string(type->name()) + " has no value " +
                  holt__quoted(name.data(), name.size()) + holt__did_you_mean(name, known));
    }
    number = found->number();
  } else if (value.type != HOLT_VALUE_INTEGER && value.type != HOLT_VALUE_FLOAT) {
    return expected("a name of enum " + std::string(type->name()), value);
  } else if (!whole(field, value, INT32_MIN, INT32_MAX, &number)) {
    return false;
  }
  const gpb::Reflection *reflection = message->GetReflection();
  int small = static_cast<int>(number); /* also a number without a name: a newer schema may have one */
  if (field->cpp_type() != FieldDescriptor::CPPTYPE_ENUM)
    field->is_repeated() ? reflection->AddInt32(message, field, small)
                         : reflection->SetInt32(message, field, small);
  else
    field->is_repeated() ? reflection->AddEnumValue(message, field, small)
                         : reflection->SetEnumValue(message, field, small);
  return true;
}

/* --- One value: set, or added to a repeated field --------------------------------------------------- */

bool Encoder::put(gpb::Message *message, const FieldDescriptor *field, const holt_value &value, int depth) {
  const gpb::Reflection *reflection = message->GetReflection();
  bool is_repeated = field->is_repeated();
  int64_t number = 0;
  if (holt__enum_of(schema_, field) != nullptr) return put_enum(message, field, value);
  switch (field->cpp_type()) {
  case FieldDescriptor::CPPTYPE_INT32: {
    if (!whole(field, value, INT32_MIN, INT32_MAX, &number)) return false;
    int32_t v = static_cast<int32_t>(number);
    is_repeated ? reflection->AddInt32(message, field, v) : reflection->SetInt32(message, field, v);
    return true;
  }
  case FieldDescriptor::CPPTYPE_UINT32: {
    if (!whole(field, value, 0, UINT32_MAX, &number)) return false;
    uint32_t v = static_cast<uint32_t>(number);
    is_repeated ? reflection->AddUInt32(message, field, v) : reflection->SetUInt32(message, field, v);
    return true;
  }
  case FieldDescriptor::CPPTYPE_INT64:
    if (!whole(field, value, INT64_MIN, INT64_MAX, &number)) return false;
    is_repeated ? reflection->AddInt64(message, field, number) : reflection->SetInt64(message, field, number);
    return true;
  case FieldDescriptor::CPPTYPE_UINT64: {
    if (!whole(field, value, 0, UINT64_MAX, &number)) return false;
    uint64_t v = static_cast<uint64_t>(number);
    is_repeated ? reflection->AddUInt64(message, field, v) : reflection->SetUInt64(message, field, v);
    return true;
  }
  case FieldDescriptor::CPPTYPE_BOOL: {
    if (value.type != HOLT_VALUE_BOOLEAN) return expected("true or false", value);
    bool v = value.as.boolean;
    is_repeated ? reflection->AddBool(message, field, v) : reflection->SetBool(message, field, v);
    return true;
  }
  case FieldDescriptor::CPPTYPE_DOUBLE:
  case FieldDescriptor::CPPTYPE_FLOAT:
    return put_float(message, field, value);
  case FieldDescriptor::CPPTYPE_STRING:
    return put_text(message, field, value);
  case FieldDescriptor::CPPTYPE_ENUM:
    break; /* done above */
  case FieldDescriptor::CPPTYPE_MESSAGE:
    return fill(is_repeated ? reflection->AddMessage(message, field)
                            : reflection->MutableMessage(message, field),
                value, depth + 1);
  }
  return fail("a type that is not known here");
}

bool Encoder::put_list(gpb::Message *message, const FieldDescriptor *field, const holt_value &value,
                       int depth) {
  if (value.type == HOLT_VALUE_TABLE && value.count > 0)
    return fail("expected a list without holes, found a table with the key " + describe(value.as.items[0]));
  if (value.type != HOLT_VALUE_LIST) return expected("a list", value);
  for (uint32_t i = 0; i < value.count; i++)
    if (!put(message, field, value.as.items[i], depth)) return under("[" + std::to_string(i + 1) + "]");
  return true;
}

/* A key as JSON has it, a text, for a map whose keys are none: "7", "true". */
bool key_from_text(const FieldDescriptor *field, const holt_value &key, holt_value *out) {
  std::string text(key.as.text.data, key.as.text.len);
  if (field->cpp_type() == FieldDescriptor::CPPTYPE_BOOL) {
    *out = holt__boolean(text == "true");
    return text == "true" || text == "false";
  }
  int64_t number = 0;
  if (parse(key, &number) != std::errc{}) return false; /* 2^63 and more: `whole` reads the text */
  *out = holt__integer(number);
  return true;
}

bool Encoder::put_pair(gpb::Message *entry, const FieldDescriptor *field, const Pair &pair, int depth) {
  const FieldDescriptor *key_field = field->message_type()->map_key();
  if (!put(entry, key_field, pair.key, depth)) {
    problem = "as a key: " + problem;
    return false;
  }
  return put(entry, field->message_type()->map_value(), *pair.value, depth);
}

/* Keys in their order: texts by their bytes, numbers by their size, false before true. */
int compare_keys(const holt_value &a, const holt_value &b) {
  if (a.type == HOLT_VALUE_STRING && b.type == HOLT_VALUE_STRING) {
    size_t len = std::min(a.as.text.len, b.as.text.len);
    int order = len > 0 ? std::memcmp(a.as.text.data, b.as.text.data, len) : 0;
    return order != 0 ? order : (a.as.text.len > b.as.text.len) - (a.as.text.len < b.as.text.len);
  }
  if (a.type != b.type) return a.type < b.type ? -1 : 1; /* integers before the digits of those beyond 2^63 */
  if (a.type == HOLT_VALUE_BOOLEAN) return a.as.boolean - b.as.boolean;
  return (a.as.integer > b.as.integer) - (a.as.integer < b.as.integer);
}

/* The key in the one form that is compared: a whole float is an integer, the text "7" too where a number is
 * asked for (JSON has no other keys). What cannot be a key is left as it is, and refused when it is put. */
holt_value plain_key(const FieldDescriptor *key_field, const holt_value &key) {
  holt_value plain = key;
  if (key.type == HOLT_VALUE_FLOAT && key.as.number == std::floor(key.as.number) &&
      std::fabs(key.as.number) < 9e18)
    return holt__integer(static_cast<int64_t>(key.as.number));
  if (key.type != HOLT_VALUE_STRING || key_field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) return plain;
  return key_from_text(key_field, key, &plain) ? plain : key;
}

bool Encoder::put_map(gpb::Message *message, const FieldDescriptor *field, const holt_value &value,
                      int depth) {
  if (value.type != HOLT_VALUE_TABLE && value.type != HOLT_VALUE_LIST) return expected("a table", value);
  std::vector<Pair> pairs;
  for (uint32_t i = 0; i < value.count; i++) {
    if (value.type == HOLT_VALUE_LIST)
      pairs.push_back({holt__integer(i + 1), &value.as.items[i]});
    else if (value.as.items[2 * i].type != HOLT_VALUE_UNKNOWN_FIELDS)
      pairs.push_back(
          {plain_key(field->message_type()->map_key(), value.as.items[2 * i]), &value.as.items[2 * i + 1]});
  }
  std::sort(pairs.begin(), pairs.end(),
            [](const Pair &a, const Pair &b) { return compare_keys(a.key, b.key) < 0; });
  const Pair *before = nullptr;
  for (const Pair &pair : pairs) {
    if (before != nullptr && compare_keys(before->key, pair.key) == 0) {
      fail("this key is there twice");
      return under(step_of(pair.key));
    }
    before = &pair;
    gpb::Message *entry = message->GetReflection()->AddMessage(message, field);
    if (!put_pair(entry, field, pair, depth + 1)) return under(step_of(pair.key));
  }
  return true;
}

/* --- Messages ------------------------------------------------------------------------------------- */

const FieldDescriptor *Encoder::find_field(const gpb::Descriptor *type, const holt_value &key) {
  std::string name(key.as.text.data, key.as.text.len);
  const FieldDescriptor *field = type->FindFieldByName(name);
  if (field == nullptr && name.size() > 2 && name.front() == '[' && name.back() == ']')
    field = type->file()->pool()->FindExtensionByPrintableName(type, name.substr(1, name.size() - 2));
  return field;
}

bool Encoder::no_such_field(const gpb::Descriptor *type, const std::string &name) {
  std::vector<std::string> known;
  known.reserve(static_cast<size_t>(type->field_count()));
  for (int i = 0; i < type->field_count(); i++) known.emplace_back(type->field(i)->name());
  return fail("there is no field " + holt__quoted(name.data(), name.size()) +
              holt__did_you_mean(name, known));
}

using GivenFields = std::map<int, std::pair<const FieldDescriptor *, const holt_value *>>; /* by number */

/* Add the fields that the decoding schema did not know, except those that the script has given. Their numbers
 * mean nothing in a message of another name. `leading` gets the choices that stood before them. */
bool merge_unknown(gpb::Message *message, const holt_value &kept, const GivenFields &given,
                   std::string *leading) {
  const std::string prefix = holt__short_name(message->GetDescriptor()) + '\0';
  std::string bytes(kept.as.text.data, kept.as.text.len);
  if (bytes.compare(0, prefix.size(), prefix) != 0) return true;
  size_t end = bytes.find('\0', prefix.size());
  *leading = bytes.substr(prefix.size(), end - prefix.size());
  gpb::UnknownFieldSet fields;
  if (!fields.ParseFromString(bytes.substr(end + 1))) return false;
  for (const auto &entry : given) fields.DeleteByNumber(entry.first);
  bytes.clear();
  return fields.SerializeToString(&bytes) && message->ParsePartialFromString(bytes);
}

/* An unknown field may be a newer choice of a oneof, and a reader takes the last choice in the bytes. So the
 * choices go behind the unknown fields, unless each has stood before them already: a value that is only
 * passed on keeps its bytes. */
bool put_choices_last(gpb::Message *message, const std::string &leading) {
  const gpb::Reflection *reflection = message->GetReflection();
  if (reflection->GetUnknownFields(*message).empty()) return true;
  std::vector<const FieldDescriptor *> choices = holt__choices(*message);
  auto was_leading = [&](const FieldDescriptor *choice) {
    return leading.find("," + std::to_string(choice->number()) + ",") != std::string::npos;
  };
  if (std::all_of(choices.begin(), choices.end(), was_leading)) return true;
  std::unique_ptr<gpb::Message> moved(message->New());
  reflection->SwapFields(message, moved.get(), choices);
  gpb::UnknownFieldSet fields;
  if (!fields.ParseFromString(holt__serialize(*moved))) return false;
  reflection->MutableUnknownFields(message)->MergeFrom(fields);
  return true;
}

bool Encoder::fill(gpb::Message *message, const holt_value &value, int depth) {
  const gpb::Descriptor *type = message->GetDescriptor();
  if (value.type != HOLT_VALUE_TABLE && !(value.type == HOLT_VALUE_LIST && value.count == 0))
    return expected("a table of the fields of " + holt__short_name(type), value);
  if (depth > HOLT_SCHEMA_DEPTH_MAX)
    return fail("messages lie more than " + std::to_string(HOLT_SCHEMA_DEPTH_MAX) + " deep");
  GivenFields fields;
  const std::string *unknown = nullptr;
  std::string name, leading;
  for (uint32_t i = 0; value.type == HOLT_VALUE_TABLE && i < value.count; i++) {
    const holt_value &key = value.as.items[2 * i], &item = value.as.items[2 * i + 1];
    if (key.type == HOLT_VALUE_UNKNOWN_FIELDS) {
      if (!merge_unknown(message, item, fields, &leading))
        return fail("it was decoded with unknown fields, which do not fit this schema");
      continue;
    }
    if (key.type != HOLT_VALUE_STRING) return fail("fields have names; found the key " + describe(key));
    const FieldDescriptor *field = find_field(type, key);
    if (field != nullptr) {
      if (item.type != HOLT_VALUE_NULL) fields[field->number()] = {field, &item};
      continue;
    }
    std::string other(key.as.text.data, key.as.text.len);
    if (unknown == nullptr || other < name) name = std::move(other);
    unknown = &name; /* of several the first in the alphabet: tables have no order */
  }
  if (unknown != nullptr) return no_such_field(type, name);
  std::map<const gpb::OneofDescriptor *, const FieldDescriptor *> chosen;
  for (const auto &entry : fields) {
    const FieldDescriptor *field = entry.second.first;
    const holt_value &item = *entry.second.second;
    const gpb::OneofDescriptor *oneof = field->real_containing_oneof();
    if (oneof != nullptr && !chosen.emplace(oneof, field).second)
      return fail("'" + holt__field_key(chosen[oneof]) + "' and '" + holt__field_key(field) +
                  "' exclude each other: oneof " + std::string(oneof->name()));
    bool ok = field->is_map()        ? put_map(message, field, item, depth)
              : field->is_repeated() ? put_list(message, field, item, depth)
                                     : put(message, field, item, depth);
    if (!ok) return under(step_of(field));
  }
  for (int i = 0; i < type->field_count(); i++)
    if (type->field(i)->is_required() && fields.count(type->field(i)->number()) == 0)
      return fail_at(step_of(type->field(i)), "required, but missing");
  return put_choices_last(message, leading) || fail("its oneof cannot be written beside its unknown fields");
}

} // namespace

std::vector<const gpb::FieldDescriptor *> holt__choices(const gpb::Message &message) {
  const gpb::Descriptor *type = message.GetDescriptor();
  std::vector<const FieldDescriptor *> choices;
  for (int i = 0; i < type->real_oneof_decl_count(); i++) {
    const FieldDescriptor *choice =
        message.GetReflection()->GetOneofFieldDescriptor(message, type->oneof_decl(i));
    if (choice != nullptr) choices.push_back(choice);
  }
  return choices;
}

std::string holt__serialize(const gpb::Message &message) {
  std::string bytes(message.ByteSizeLong(), '\0');
  gpb::io::ArrayOutputStream stream(bytes.data(), static_cast<int>(bytes.size()));
  gpb::io::CodedOutputStream out(&stream);
  out.SetSerializationDeterministic(true);
  message.SerializeWithCachedSizes(&out);
  out.Trim();
  return bytes;
}

int holt__schema_encode(const holt_schema *schema, int message, const holt_value *value,
                        holt_schema_answer *answer) {
  return holt__guard(answer, [&]() -> int {
    std::unique_ptr<gpb::Message> object(holt__new_message(schema, message));
    Encoder encoder(schema);
    if (!encoder.fill(object.get(), *value, 0))
      return holt__refuse(answer, holt__short_name(schema->messages[message]) + encoder.path + ": " +
                                      encoder.problem);
    size_t len = object->ByteSizeLong();
    if (len > HOLT_SCHEMA_BYTES_MAX) {
      holt__refuse(answer, holt__short_name(schema->messages[message]) + ": longer than 64 MiB");
      return HOLT_SCHEMA_TOO_LARGE;
    }
    char *bytes = static_cast<char *>(holt__room(answer, len + 1));
    gpb::io::ArrayOutputStream stream(bytes, static_cast<int>(len));
    gpb::io::CodedOutputStream out(&stream);
    out.SetSerializationDeterministic(true);
    object->SerializeWithCachedSizes(&out);
    out.Trim();
    if (out.HadError() || static_cast<size_t>(out.ByteCount()) != len)
      return holt__refuse(answer, "libprotobuf wrote another length than it said");
    bytes[len] = '\0';
    answer->bytes = bytes;
    answer->bytes_len = len;
    return HOLT_SCHEMA_OK;
  });
}
