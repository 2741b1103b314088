/* protobuf.h - what the C++ files of this folder share; nobody else includes it. */
#ifndef HOLT_SCHEMA_PROTOBUF_H
#define HOLT_SCHEMA_PROTOBUF_H

#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/dynamic_message.h>

#include <map>
#include <memory>
#include <new>
#include <string>
#include <unordered_map>
#include <vector>

#include "scripting/schema/compat.h"
#include "scripting/schema/schema.h"

/* A file as it was read, and where in its text everything stands. */
struct holt_schema_source {
  gpb::FileDescriptorProto proto;
  gpb::compiler::SourceLocationTable places;
};

/* If a proto2 enum does not define a number, libprotobuf moves the value from its field to the unknown
 * fields, and so out of its place in a list. Therefore messages are read and written with separate
 * descriptors, `wire`, in which an enum field is an int32, which has the same encoding. For a schema without
 * such fields `wire` is empty and `pool` is used. */
struct holt_schema {
  std::map<std::string, holt_schema_source> sources; /* what was added, by name */
  gpb::DescriptorPool pool, wire;
  std::unordered_map<const gpb::FieldDescriptor *, const gpb::EnumDescriptor *>
      enums; /* of fields of `wire` */
  gpb::DynamicMessageFactory factory;
  std::vector<const gpb::FileDescriptor *> files;    /* in the order of imports, the root last */
  std::vector<const gpb::Descriptor *> messages;     /* the root's first */
  std::vector<const gpb::Message *> prototypes;      /* of each message, made when first needed */
  std::map<std::string, std::vector<int>> name_ends; /* "Order.Item", "Item" … -> numbers of messages */
};

/* The fields that are set in the oneofs of a message. */
std::vector<const gpb::FieldDescriptor *> holt__choices(const gpb::Message &message);
/* The bytes of a message, with the keys of its maps in order. */
std::string holt__serialize(const gpb::Message &message);

/* What a decoded table keeps under HOLT_VALUE_UNKNOWN_FIELDS has three parts, with a zero byte between them:
 * the name of the message; the numbers of the choices that stood before the unknown fields, as in ",1,5,";
 * and the bytes of the unknown fields. */

/* --- Answers -------------------------------------------------------------------------------------- */

/* Copied into the arena; these throw std::bad_alloc, and HOLT_SCHEMA_GUARD turns that into a status. */
char *holt__keep(holt_schema_answer *answer, std::string_view text);
void *holt__room(holt_schema_answer *answer, size_t size_bytes);
int holt__refuse(holt_schema_answer *answer, const std::string &text);
int holt__give(holt_schema_answer *answer, const std::string &bytes);
int holt__out_of_memory(holt_schema_answer *answer);

/* The body of every function of the library: no exception leaves it, and libprotobuf talks to nobody. */
template <typename Body> int holt__guard(holt_schema_answer *answer, Body body) {
  holt__log_silencer silence;
  try {
    return body();
  } catch (const std::bad_alloc &) {
    return holt__out_of_memory(answer);
  } catch (...) {
    answer->text = "libprotobuf gave up";
    answer->text_len = sizeof "libprotobuf gave up" - 1;
    return HOLT_SCHEMA_REFUSED;
  }
}

/* --- Values --------------------------------------------------------------------------------------- */

holt_value holt__null();
holt_value holt__boolean(bool value);
holt_value holt__integer(int64_t value);
holt_value holt__number(double value);
holt_value holt__text(holt_schema_answer *answer, std::string_view text);            /* copied */
holt_value holt__borrowed(std::string_view text);                                    /* lives in the pool */
holt_value holt__list(holt_schema_answer *answer, const std::vector<holt_value> &);  /* items copied */
holt_value holt__table(holt_schema_answer *answer, const std::vector<holt_value> &); /* key, value, … */

/* --- Names ---------------------------------------------------------------------------------------- */

/* ", did you mean 'qty'?", or nothing when no name is near. */
std::string holt__did_you_mean(const std::string &word, const std::vector<std::string> &known);
/* The name within its package: "Order.Item". */
std::string holt__short_name(const gpb::Descriptor *type);
/* The key of a field in a table: "qty", or "[shop.note]" for an extension. */
std::string holt__field_key(const gpb::FieldDescriptor *field);
/* A text as people read it: in quotes, cut when long. */
std::string holt__quoted(const char *data, size_t len);

/* --- Parts of the library, by file ---------------------------------------------------------------- */

int holt__schema_describe(const holt_schema *schema, holt_schema_answer *answer);
int holt__schema_encode(const holt_schema *schema, int message, const holt_value *value,
                        holt_schema_answer *answer);
int holt__schema_decode(const holt_schema *schema, int message, const char *bytes, size_t len,
                        bool has_defaults, holt_schema_answer *answer);
int holt__schema_check(const holt_schema *schema, int message, const char *bytes, size_t len,
                       holt_schema_answer *answer);
/* True, with the reason in the answer, if well-formed bytes have a value that its field cannot hold. */
bool holt__refuse_misfit(const holt_schema *schema, int message, const char *bytes, size_t len,
                         holt_schema_answer *answer);
/* The enum type of a message's field, or NULL. */
const gpb::EnumDescriptor *holt__enum_of(const holt_schema *schema, const gpb::FieldDescriptor *field);
/* "int32", "enum" … */
std::string holt__type_name(const holt_schema *schema, const gpb::FieldDescriptor *field);
/* Whether an absent field is read as nil instead of its default. */
bool holt__tells_absence(const gpb::FieldDescriptor *field);
/* Fill `wire` and `enums`. False when libprotobuf refuses them, which cannot happen for a schema that `pool`
 * took. */
bool holt__build_wire(holt_schema *schema);
/* An empty message of this type; the caller's. */
gpb::Message *holt__new_message(const holt_schema *schema, int message);
/* The message that the bytes are; NULL, and the reason in the answer, when they are none. */
std::unique_ptr<gpb::Message> holt__read(const holt_schema *schema, int number, const char *bytes, size_t len,
                                         holt_schema_answer *answer);

#endif /* HOLT_SCHEMA_PROTOBUF_H */
