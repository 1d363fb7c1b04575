// The rules of `make lint`.  The dashboard runs in a browser, and everything else in Node.js.
const js = require("@eslint/js");
const globals = require("globals");

const dashboard = ["src/admin/page/**/*.js"];

module.exports = [
    js.configs.recommended,
    { rules: { eqeqeq: "error", "no-var": "error", "prefer-const": "error" } },
    { files: dashboard, languageOptions: { globals: globals.browser } },
    { ignores: dashboard, languageOptions: { globals: globals.node } },
];
