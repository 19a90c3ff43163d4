// The usual rules of ESLint. scripts/check_new names the files.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { files: ["server/**"], languageOptions: { sourceType: "script", globals: globals.browser } },
  { files: ["server/admin/console/**", "server/cli/lab/page/**"], languageOptions: { sourceType: "module" } },
  { files: ["test/**"], languageOptions: { sourceType: "commonjs", globals: globals.node } },
];
