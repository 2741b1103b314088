/* What the rules of a certificate let a node do. */
#include "net/access/rules.h"
#include "unit.h"

static struct holt_rules *read_rules(const char *text) {
  struct holt_rules *rules;
  struct holt_err err = {0};
  if (holt_rules_read(holt_buf_text(text), &rules, &err) != 0) fail_msg("%s", err.message);
  return rules;
}

static bool may(const char *text, enum holt_right right, const char *name) {
  struct holt_rules *rules = read_rules(text);
  bool is_allowed = holt_rules_allow(rules, right, name, strlen(name));
  holt_rules_free(rules);
  return is_allowed;
}

static void without_rules_everything_is_allowed(void **state) {
  (void)state;
  assert_true(holt_rules_allow(NULL, HOLT_MAY_WRITE, "stock", 5));
  assert_true(holt_rules_allow_all(NULL, HOLT_MAY_WRITE));
  assert_null(read_rules(""));
  assert_null(read_rules(" ;\r\n\n ; "));
}

static void one_allow_denies_all_that_none_covers(void **state) {
  (void)state;
  const char *text = "allow emit sensors.>";
  assert_true(may(text, HOLT_MAY_EMIT, "sensors.hall.heat"));
  assert_false(may(text, HOLT_MAY_EMIT, "sensors"));
  assert_false(may(text, HOLT_MAY_EMIT, "orders.new"));
  for (int right = HOLT_MAY_HEAR; right < HOLT_RIGHT_COUNT; right++)
    assert_false(may(text, right, "sensors.hall.heat"));
}

static void write_includes_read_and_join_includes_use(void **state) {
  (void)state;
  assert_true(may("allow write stock", HOLT_MAY_READ, "stock"));
  assert_false(may("allow read stock", HOLT_MAY_WRITE, "stock"));
  assert_true(may("deny write stock", HOLT_MAY_READ, "stock"));
  assert_false(may("allow write >; deny read stock", HOLT_MAY_WRITE, "stock"));
  assert_true(may("allow join shop", HOLT_MAY_USE, "shop"));
  assert_false(may("allow use shop", HOLT_MAY_JOIN, "shop"));
  assert_true(may("deny read stock", HOLT_MAY_USE, "shop"));
  assert_false(may("deny read stock", HOLT_MAY_JOIN, "shop"));
  struct holt_rules *rules;
  assert_int_equal(holt_rules_read(holt_buf_text("deny read stock"), &rules, NULL), 0);
  assert_false(holt_rules_allow_all(rules, HOLT_MAY_JOIN));
  holt_rules_free(rules);
}

static void a_node_that_may_not_join_is_no_client_unless_a_rule_allows_it(void **state) {
  (void)state;
  assert_false(may("deny join shop", HOLT_MAY_USE, "shop"));
  assert_true(may("deny join shop", HOLT_MAY_USE, "lab"));
  assert_true(may("deny join >; allow use shop", HOLT_MAY_USE, "shop"));
}

static void rules_that_only_deny_leave_the_rest_allowed(void **state) {
  (void)state;
  const char *text = "deny write prices; deny emit admin.>";
  assert_false(may(text, HOLT_MAY_WRITE, "prices"));
  assert_true(may(text, HOLT_MAY_WRITE, "stock"));
  assert_false(may(text, HOLT_MAY_EMIT, "admin.stop"));
  assert_true(may(text, HOLT_MAY_HEAR, "admin.stop"));
}

static void a_deny_wins_wherever_it_stands(void **state) {
  (void)state;
  assert_false(may("deny call a.b\nallow call a.>", HOLT_MAY_CALL, "a.b"));
  assert_false(may("allow call a.>\ndeny call a.b", HOLT_MAY_CALL, "a.b"));
  assert_true(may("allow call a.>\ndeny call a.b", HOLT_MAY_CALL, "a.c"));
}

static void a_name_without_dots_is_one_word_whatever_its_bytes(void **state) {
  (void)state;
  assert_true(may("allow write *", HOLT_MAY_WRITE, "my stock; old"));
  assert_true(may("allow write >", HOLT_MAY_WRITE, ".. a.b "));
  assert_false(may("allow write *", HOLT_MAY_WRITE, "a.b"));
  assert_false(may("allow write a.*", HOLT_MAY_WRITE, "*.*"));
}

static void allow_all_needs_the_pattern_of_all_names(void **state) {
  (void)state;
  const struct {
    const char *text;
    bool is_all;
  } cases[] = {{"allow write >", true},
               {"allow write *", false},
               {"allow emit >", false},
               {"deny emit >", true},
               {"deny write a", false},
               {"allow write >; deny write a", false},
               {"deny write a; allow write >", false}};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    struct holt_rules *rules = read_rules(cases[i].text);
    if (holt_rules_allow_all(rules, HOLT_MAY_WRITE) != cases[i].is_all) fail_msg("%s", cases[i].text);
    holt_rules_free(rules);
  }
}

static void allow_any_needs_a_rule_that_leaves_something(void **state) {
  (void)state;
  const struct {
    const char *text;
    bool is_any;
  } cases[] = {{"allow write a", true},
               {"allow emit >", false},
               {"deny emit >", true},
               {"deny write a", true},
               {"allow write a; deny write >", false}};
  assert_true(holt_rules_allow_any(NULL, HOLT_MAY_WRITE));
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    struct holt_rules *rules = read_rules(cases[i].text);
    if (holt_rules_allow_any(rules, HOLT_MAY_WRITE) != cases[i].is_any) fail_msg("%s", cases[i].text);
    holt_rules_free(rules);
  }
}

static void a_faulty_rule_is_quoted_with_what_is_wrong(void **state) {
  (void)state;
  const char *cases[][3] = {
      {"allow emit a\npermit emit b", "permit emit b", "neither 'allow' nor 'deny'"},
      {"allow", "'allow'", "verbs"},
      {"allow see stock", "allow see stock", "verbs"},
      {"deny write", "deny write", "no pattern"},
      {"deny write stock orders", "deny write stock orders", "more than one pattern"},
      {"deny emit a..b", "'a..b'", "empty word"},
      {"allow emit >.a", "'>.a'", "only the last word"},
  };
  for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
    struct holt_rules *rules = (void *)&cases;
    struct holt_err err = {0};
    assert_int_equal(holt_rules_read(holt_buf_text(cases[i][0]), &rules, &err), HOLT_EINVAL);
    assert_null(rules);
    if (!strstr(err.message, cases[i][1]) || !strstr(err.message, cases[i][2])) fail_msg("%s", err.message);
  }
}

static void a_text_that_is_too_long_is_refused(void **state) {
  (void)state;
  static char text[HOLT_RULES_BYTES_MAX + 1];
  memset(text, '\n', sizeof text);
  struct holt_rules *rules;
  assert_int_equal(holt_rules_read(holt_buf(text, sizeof text - 1), &rules, NULL), 0);
  assert_int_equal(holt_rules_read(holt_buf(text, sizeof text), &rules, NULL), HOLT_EINVAL);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(without_rules_everything_is_allowed),
      cmocka_unit_test(one_allow_denies_all_that_none_covers),
      cmocka_unit_test(write_includes_read_and_join_includes_use),
      cmocka_unit_test(rules_that_only_deny_leave_the_rest_allowed),
      cmocka_unit_test(a_node_that_may_not_join_is_no_client_unless_a_rule_allows_it),
      cmocka_unit_test(a_deny_wins_wherever_it_stands),
      cmocka_unit_test(a_name_without_dots_is_one_word_whatever_its_bytes),
      cmocka_unit_test(allow_all_needs_the_pattern_of_all_names),
      cmocka_unit_test(allow_any_needs_a_rule_that_leaves_something),
      cmocka_unit_test(a_faulty_rule_is_quoted_with_what_is_wrong),
      cmocka_unit_test(a_text_that_is_too_long_is_refused),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
