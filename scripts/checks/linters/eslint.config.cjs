// scripts/check runs eslint with NODE_PATH, which names the packages of this folder in build/tools.
const css = require("@eslint/css").default;
const globals = require("globals");

const files = ["**/*.{js,cjs,mjs}"];

module.exports = [
  { files, ...require("@eslint/js").configs.recommended },
  { files, languageOptions: { ecmaVersion: 2022 }, rules: { "eqeqeq": ["error", "smart"], "no-var": "error" } },
  // esbuild writes var at the top level, and drops the comments that explain empty blocks.
  { files: ["examples/languages/node/holt.{mjs,cjs}"], rules: { "no-var": "off", "no-empty": "off" } },
  // It names the exports for Node's parser in an expression that never runs.
  { files: ["examples/languages/node/holt.cjs"], rules: { "no-constant-binary-expression": "off" } },
  { files, ignores: ["lua/**"], languageOptions: { globals: globals.node } },
  { files: ["lua/**/*.js"], languageOptions: { globals: globals.browser, sourceType: "script" } },
  {
    files: ["**/*.css"],
    language: "css/css",
    plugins: { css },
    rules: { ...css.configs.recommended.rules, "css/no-important": "off" },
  },
];
