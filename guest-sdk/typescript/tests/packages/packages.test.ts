// Keeps the table of docs/languages/typescript.md true: each package gives in the engine what it gives in Node.js.

import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { beforeAll, describe, expect, test } from "vitest";
import "../../dist/testing/wasm.js";
import { type InEngine, inEngine } from "../platform/harness.js";
import { outcomeOf } from "../platform/shown.js";

const read = (path: string) => readFileSync(new URL(path, import.meta.url), "utf8");
const tested: string[] = [];

for (const file of ["data", "time", "services", "compiled"]) {
  const url = new URL(`./${file}.js`, import.meta.url);
  const { cases } = await import(fileURLToPath(url));
  tested.push(...Object.keys(cases));
  // The largest bundle, and the one that needs least of the platform.
  if (file === "data" && process.env["STEAD_TEST_LONG"] !== "1") continue;
  describe(file, () => {
    let engine: InEngine;
    beforeAll(() => void (engine = inEngine(url)), 300_000);
    test.each(Object.keys(cases))("%s works as in Node", async (name) => {
      const wanted = await outcomeOf(cases[name]);
      expect(wanted).toHaveProperty("value");
      expect(await engine.run("use", name)).toEqual(wanted);
    });
  });
}

test("the manual lists the packages and versions that are tested", () => {
  const { dependencies } = JSON.parse(read("./package.json"));
  const listed = read("../../../../docs/languages/typescript.md").matchAll(/`([^`\s]+)@(\d+\.\d+\.\d+)`/g);
  expect(Object.fromEntries([...listed].map(([, name, version]) => [name, version]))).toEqual(dependencies);
  expect(tested.sort()).toEqual(Object.keys(dependencies).sort());
});
