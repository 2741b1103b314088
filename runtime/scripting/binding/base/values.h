/* values.h - the codecs of a node, by which the values of events, requests and replies become bytes. */
#ifndef HOLT_BINDING_BASE_VALUES_H
#define HOLT_BINDING_BASE_VALUES_H

#include "scripting/script/codec.h"
#include "scripting/script/script.h"

struct lua_codecs; /* opaque */

struct lua_codecs *holt__codecs_new(void);
/* Let go of the functions of Lua. The codecs that are built in go on working. */
void holt__codecs_close(struct lua_codecs *codecs, struct holt_script *script);
void holt__codecs_free(struct lua_codecs *codecs);
/* Pops two functions, encode and decode: a codec that is not built in. May raise. */
void holt__codecs_add(lua_State *L, struct lua_codecs *codecs, uint8_t codec);
/* Use this codec for the subjects of `pattern` (copied), unless an earlier rule covers them. */
void holt__codecs_add_rule(struct lua_codecs *codecs, uint8_t codec, const char *pattern, size_t len);
/* Use this codec for the subjects without a rule. */
void holt__codecs_set_default(struct lua_codecs *codecs, uint8_t codec);
/* Some subjects that were emitted lately, borrowed during each call. */
void holt__codecs_each_subject(const struct lua_codecs *codecs, void (*cb)(void *arg, const char *subject),
                               void *arg);

struct holt__origin { /* for messages: "event 'a.b' from 'n1'" */
  const char *kind, *subject, *node;
};
/* The codec of what is sent under a subject. */
uint8_t holt__codec_of(const struct lua_codecs *codecs, struct holt_buf subject);
/* The same, for bytes that may be no subject: holt_subject_check's code and `err` then. */
int holt__subject_codec(struct lua_codecs *codecs, struct holt_buf subject, uint8_t *codec,
                        struct holt_err *err);
bool holt__codec_is_known(const struct lua_codecs *codecs, uint8_t codec);
/* The bytes of the values from stack place `first` on; they stay valid until Lua runs again. 0 or a code with
 * `err`; a codec written in Lua leaves nil and its own error table at `first` and gives 1. Raises for misuse
 * of raw, at the line `level` calls out, the message beginning with `what`. */
int holt__values_encode(lua_State *L, struct lua_codecs *codecs, uint8_t codec, int first, const char *what,
                        int level, struct holt_buf *out, struct holt_err *err);
/* Push the values of `bytes`, return their number; raises an error table when they cannot be read. */
int holt__values_push(lua_State *L, const struct lua_codecs *codecs, uint8_t codec, struct holt_buf bytes,
                      const struct holt__origin *from);

#endif /* HOLT_BINDING_BASE_VALUES_H */
