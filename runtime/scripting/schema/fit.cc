/* fit.cc - finds values that their field cannot hold, such as those of a schema with wider types.
 *
 * libprotobuf silently cuts a number that is too wide, and treats a field of another wire type as absent.
 * So the bytes are walked once more. The walk allocates nothing while all values fit. */
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format.h>

#include "scripting/schema/protobuf.h"

namespace {

using gpb::FieldDescriptor;
using Wire = gpb::internal::WireFormatLite;

bool is_in_range(const FieldDescriptor *field, uint64_t varint) {
  int64_t number = static_cast<int64_t>(varint);
  switch (field->type()) {
  case FieldDescriptor::TYPE_INT32:
  case FieldDescriptor::TYPE_ENUM:
    return number >= INT32_MIN && number <= INT32_MAX;
  case FieldDescriptor::TYPE_UINT32:
  case FieldDescriptor::TYPE_SINT32: /* Both have 32 bits on the wire. */
    return varint <= UINT32_MAX;
  case FieldDescriptor::TYPE_BOOL:
    return varint <= 1;
  default:
    return true;
  }
}

const FieldDescriptor *field_of(const gpb::Descriptor *type, int number) {
  const FieldDescriptor *field = type->FindFieldByNumber(number);
  if (field != nullptr || type->extension_range_count() == 0) return field;
  return type->file()->pool()->FindExtensionByNumber(type, number);
}

/* The methods return false at malformed bytes. They go on behind a misfit, to tell the two apart. */
class Walk {
public:
  Walk(const holt_schema *schema, const char *bytes, int len)
      : schema_(schema), bytes_(bytes), in_(reinterpret_cast<const uint8_t *>(bytes), len) {
    in_.SetRecursionLimit(HOLT_SCHEMA_DEPTH_MAX);
  }
  bool message(const gpb::Descriptor *type, uint32_t end_tag);
  std::string misfit; /* the first one */

private:
  bool value(const FieldDescriptor *field, uint32_t tag);
  bool varint(const FieldDescriptor *field);
  bool delimited(const FieldDescriptor *field);
  bool nested(const FieldDescriptor *field, uint32_t end_tag);

  const holt_schema *schema_;
  const char *bytes_;
  gpb::io::CodedInputStream in_;
};

bool Walk::varint(const FieldDescriptor *field) {
  uint64_t bits;
  if (!in_.ReadVarint64(&bits)) return false;
  if (is_in_range(field, bits) || !misfit.empty()) return true;
  int64_t number = static_cast<int64_t>(bits);
  misfit = ": the bytes hold " + std::to_string(number) + ", out of the range of " +
           holt__type_name(schema_, field);
  return true;
}

bool Walk::nested(const FieldDescriptor *field, uint32_t end_tag) {
  if (!in_.IncrementRecursionDepth() || !message(field->message_type(), end_tag)) return false;
  in_.DecrementRecursionDepth();
  return true;
}

/* A message, a string or packed varints. */
bool Walk::delimited(const FieldDescriptor *field) {
  int len;
  if (!in_.ReadVarintSizeAsInt(&len) || len > in_.BytesUntilLimit()) return false;
  if (field->type() == FieldDescriptor::TYPE_STRING) {
    const char *text = bytes_ + in_.CurrentPosition();
    bool is_other = misfit.empty() && !holt__is_utf8(text, static_cast<size_t>(len));
    if (is_other && holt__is_proto3(field->file())) /* A string of proto2 arrives whole with any bytes. */
      misfit = ": expected UTF-8, found " + holt__quoted(text, static_cast<size_t>(len));
    return in_.Skip(len);
  }
  int outer = in_.PushLimit(len);
  if (field->type() == FieldDescriptor::TYPE_MESSAGE && !nested(field, 0)) return false;
  while (in_.BytesUntilLimit() > 0)
    if (!varint(field)) return false;
  in_.PopLimit(outer);
  return true;
}

bool Walk::value(const FieldDescriptor *field, uint32_t tag) {
  FieldDescriptor::Type type = field->type();
  Wire::WireType found = Wire::GetTagWireType(tag);
  Wire::WireType expected = gpb::internal::WireFormat::WireTypeForFieldType(type);
  if (found == Wire::WIRETYPE_LENGTH_DELIMITED && field->is_packable())
    return expected == Wire::WIRETYPE_VARINT ? delimited(field) : Wire::SkipField(&in_, tag);
  if (found != expected) {
    if (misfit.empty())
      misfit = ": the bytes hold another type, the schema says " + holt__type_name(schema_, field);
    return Wire::SkipField(&in_, tag);
  }
  if (found == Wire::WIRETYPE_VARINT) return varint(field);
  if (type == FieldDescriptor::TYPE_STRING || type == FieldDescriptor::TYPE_MESSAGE) return delimited(field);
  if (type == FieldDescriptor::TYPE_GROUP)
    return nested(field, Wire::MakeTag(field->number(), Wire::WIRETYPE_END_GROUP));
  return Wire::SkipField(&in_, tag);
}

/* Only a group has an `end_tag` other than 0. */
bool Walk::message(const gpb::Descriptor *type, uint32_t end_tag) {
  while (in_.BytesUntilLimit() > 0) {
    uint32_t tag = in_.ReadTag();
    if (tag == 0) return false;
    if (tag == end_tag) return true;
    const FieldDescriptor *field = field_of(type, Wire::GetTagFieldNumber(tag));
    if (field == nullptr) {
      if (!Wire::SkipField(&in_, tag)) return false;
      continue;
    }
    bool has_fitted = misfit.empty();
    if (!value(field, tag)) return false;
    if (has_fitted && !misfit.empty()) misfit.insert(0, "." + holt__field_key(field));
  }
  return end_tag == 0;
}

} // namespace

bool holt__refuse_misfit(const holt_schema *schema, int message, const char *bytes, size_t len,
                         holt_schema_answer *answer) {
  if (len > HOLT_SCHEMA_BYTES_MAX) return false;
  Walk walk(schema, bytes, static_cast<int>(len));
  if (!walk.message(schema->messages[message], 0) || walk.misfit.empty()) return false;
  holt__refuse(answer, holt__short_name(schema->messages[message]) + walk.misfit);
  answer->is_misfit = true;
  return true;
}
