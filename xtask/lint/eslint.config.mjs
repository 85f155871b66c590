import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

export default defineConfig({
  files: ["**/*.{js,mjs,cjs,jsx,ts,mts,cts,tsx}"],
  extends: [js.configs.recommended, typescript.configs.recommended],
  // Scripts that drive a browser have code for both.
  languageOptions: { globals: { ...globals.node, ...globals.browser } },
});
