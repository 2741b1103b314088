// scripts/check runs eslint with NODE_PATH, which names the packages of this folder in build/tools.
const globals = require("globals");

module.exports = [
  require("@eslint/js").configs.recommended,
  { languageOptions: { ecmaVersion: 2022 }, rules: { "eqeqeq": ["error", "smart"], "no-var": "error" } },
  { ignores: ["lua/**"], languageOptions: { globals: globals.node } },
  { files: ["lua/**"], languageOptions: { globals: globals.browser } },
];
