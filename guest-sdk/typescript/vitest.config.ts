import { configDefaults, defineConfig } from "vitest/config";

export default defineConfig({
  test: {
    include: ["tests/**/*.test.ts", "../../{examples,tests/guests}/typescript/*/tests/**/*.test.ts"],
    // `cargo xtask packages` runs the long tests.
    exclude: [...configDefaults.exclude, ...(process.env["STEAD_TEST_LONG"] === "1" ? [] : ["../../examples/**/*.long.test.ts", "tests/**/*.long.test.ts"])],
    // Node loads them, with the hook of `@stead/sdk/testing/wasm`.
    server: { deps: { external: [/\.wasm$/] } },
    // Other parts of the build may run at the same time.
    testTimeout: 120_000,
  },
});
