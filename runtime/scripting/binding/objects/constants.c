/* constants.c - core.constants: the numbers of C that Lua passes or compares, by name. */
#include "net/access/secret.h"
#include "objects/collections/turns.h"
#include "objects/jobs/format/forms.h"
#include "scripting/binding/objects/object_impl.h"

_Static_assert((int)HOLT_REPLY_KEY_CODEC == (int)HOLT_CODEC_RAW, "a handle can open a queue of replies");
_Static_assert((int)HOLT_REPLY_VALUE_CODEC == (int)HOLT_CODEC_MSGPACK, "a handle can read a reply");

static const struct {
  const char *group, *name;
  int64_t value;
} CONSTANTS[] = {
    {"codec", "raw", HOLT_CODEC_RAW},
    {"codec", "msgpack", HOLT_CODEC_MSGPACK},
    {"codec", "json", HOLT_CODEC_JSON},
    {"condition", "absent", HOLT_IF_ABSENT},
    {"condition", "equal", HOLT_IF_EQUAL},
    {"condition", "revision", HOLT_IF_REVISION},
    {"condition", "unchanged", HOLT_IF_UNCHANGED},
    {"condition", "fence", HOLT_IF_FENCE},
    {"condition", "leased", HOLT_IF_LEASED},
    {"condition", "fits", HOLT_IF_FITS},
    {"condition", "range", HOLT_IF_RANGE},
    {"condition", "not_dead", HOLT_IF_NOT_DEAD},
    {"condition", "no_job", HOLT_IF_NO_JOB},
    {"condition", "held", HOLT_IF_HELD},
    {"job", "digests_bytes", HOLT_DIGESTS_BYTES},
    {"job", "none", (int)HOLT_JOB_NONE},
    {"job", "option_pages", HOLT_PAGES},
    {"job", "rate_slack_ms", HOLT_RATE_SLACK_MS},
    {"job", "remember_ms", HOLT_REMEMBER_DEFAULT_MS},
    {"limit", "command_objects", HOLT_COMMAND_OBJECTS_MAX},
    {"limit", "depth", HOLT_CODEC_DEPTH_MAX},
    {"limit", "epoch", (int64_t)HOLT_CLUSTER_EPOCH_MAX},
    {"limit", "group_pattern", HOLT_GROUP_PATTERN_MAX},
    {"limit", "key", HOLT_KEY_MAX},
    {"limit", "name", HOLT_NAME_MAX},
    {"limit", "job_text", HOLT_JOB_TEXT_MAX},
    {"limit", "secret_min", HOLT_SECRET_MIN},
    {"limit", "result", HOLT_JOB_RESULT_MAX},
    {"limit", "tenant", HOLT_JOB_TENANT_MAX},
    {"limit", "retries", HOLT_JOB_RETRIES_MAX},
    {"limit", "values", HOLT_CODEC_VALUES_MAX},
    {"limit", "version", HOLT_COLLECTIONS_VERSION},
    {"nack", "backoff", HOLT_NACK_BACKOFF},
    {"nack", "expired", HOLT_NACK_EXPIRED},
    {"nack", "untried", HOLT_NACK_UNTRIED},
    {"place", "count", 1}, /* for object_number */
    {"remote_flag", "writes", HOLT_REMOTE_WRITES},
    {"remote_flag", "clears", HOLT_REMOTE_CLEARS},
    {"remote_refusal", "busy", HOLT_REMOTE_BUSY},
    {"remote_refusal", "is_lost", HOLT_REMOTE_IS_LOST},
    {"remote_refusal", "waits", HOLT_REMOTE_WAITS},
    {"remote_refusal", "forgotten", HOLT_REMOTE_FORGOTTEN},
    {"touch", "written", HOLT_TOUCH_WRITTEN},
    {"turn", "lapse_ms", HOLT_TURN_MS},
};

void holt__binding_constants(lua_State *L) {
  lua_newtable(L);
  for (size_t i = 0; i < sizeof CONSTANTS / sizeof CONSTANTS[0]; i++) {
    luaL_getsubtable(L, -1, CONSTANTS[i].group);
    lua_pushinteger(L, CONSTANTS[i].value);
    lua_setfield(L, -2, CONSTANTS[i].name);
    lua_pop(L, 1);
  }
  lua_setfield(L, -3, "constants");
}
