/* identity.c - who a node is, and how it proves that: its names, its certificate, its signatures. */
#include <string.h>

#include "scripting/binding/base/types.h"
#include "scripting/binding/node/node_impl.h"

static int l_identity(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  lua_createtable(L, 0, 3);
  holt__set_text(L, "name", holt_node_name(node->node));
  holt__set_hex(L, "id", holt_node_id(node->node));
  holt__set_hex(L, "boot", holt_node_boot(node->node));
  return 1;
}

/* node_renew_keys(node, text) -> true | nil, err. New connections use the keys, and links that they do not
 * vouch for end. */
static int l_renew_keys(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  size_t len;
  const char *keys = luaL_checklstring(L, 2, &len);
  struct holt_err err;
  struct holt_node *open = holt__open_node(node, &err);
  if (open == NULL || holt_node_renew_keys(open, holt_buf(keys, len), &err) != 0)
    return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* node_certificate(node) -> the earliest end in the chain of its certificate, in seconds since 1970; why that
 * certificate is not valid now, or nil; whether that end is an authority's; and the name in the certificate.
 * Nothing without TLS. */
static int l_certificate(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const struct holt_identity *identity = node->node == NULL ? NULL : holt_node_identity(node->node);
  if (identity == NULL) return 0;
  lua_pushinteger(L, (lua_Integer)identity->chain_until_s);
  struct holt_err err;
  int64_t now_s = (int64_t)holt_env_wall_s(holt_script_env(holt_script_of(L)));
  bool is_valid = holt_tls_check_dates(identity, now_s, &err) == 0;
  lua_pushstring(L, is_valid ? NULL : err.message);
  lua_pushboolean(L, identity->chain_until_s < identity->until_s);
  lua_pushstring(L, identity->names);
  return 4;
}

/* node_prove(node, purpose, statement) -> proof | nil, err */
static int l_prove(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *purpose = luaL_checkstring(L, 2);
  struct holt_buf statement = holt__check_buf(L, 3);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_writer proof = {0};
  struct holt_err err;
  int rc = holt_node_prove(node->node, purpose, statement, &proof, &err);
  if (rc == 0) lua_pushlstring(L, (const char *)proof.data, proof.len);
  holt_writer_free(&proof);
  return rc == 0 ? 1 : holt_lua_fail(L, &err);
}

static void push_signatory(lua_State *L, const struct holt_signatory *signatory) {
  lua_Integer count = 0;
  lua_createtable(L, 0, 4);
  lua_newtable(L);
  for (const char *name = signatory->identity->names; *name != '\0'; name += strlen(name) + 1) {
    lua_pushstring(L, name);
    lua_rawseti(L, -2, ++count);
  }
  lua_setfield(L, -2, "names");
  holt__set_text(L, "rules", signatory->rules);
  lua_pushinteger(L, signatory->from_s);
  lua_setfield(L, -2, "starts");
  lua_pushinteger(L, signatory->identity->until_s);
  lua_setfield(L, -2, "ends");
}

/* node_check_proof(node, purpose, statement, proof) -> { names, rules, starts, ends } | nil, err */
static int l_check_proof(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *purpose = luaL_checkstring(L, 2);
  struct holt_buf statement = holt__check_buf(L, 3), proof = holt__check_buf(L, 4);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_signatory signatory;
  struct holt_err err;
  int rc = holt_node_check_proof(node->node, purpose, statement, proof, &signatory, &err);
  if (rc == 0 && signatory.is_revoked)
    rc = holt_err_set(&err, HOLT_EREVOKED, "the certificate of '%s' was revoked", signatory.identity->names);
  if (rc == 0) push_signatory(L, &signatory);
  holt_signatory_close(&signatory);
  return rc == 0 ? 1 : holt_lua_fail(L, &err);
}

void holt__binding_identity(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_renew_keys", l_renew_keys}, {"node_certificate", l_certificate},
                                       {"node_prove", l_prove},           {"node_check_proof", l_check_proof},
                                       {"node_identity", l_identity},     {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
