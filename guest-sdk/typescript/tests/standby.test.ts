// What a builder prepares before a change must not show in the build after it.

import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
// Compiled, because it starts a thread.
import { load, rehearseLoad, startLoader, type Task } from "../dist/build/loading.js";
import { treeOf } from "../src/build/syntax.js";
import { warmTypes } from "../src/build/warm-types.js";

test.each(["a();if(b)c();d();e()", "a();if(b)c();else d();e()", "a();if(b)c();d().f;e()", "z();if(b)c();d();e()", "a()"])("%s is parsed as if it were the first", (body) => {
  const wrapped = (statements: string) => `"use strict";(()=>{${statements}})();`;
  const code = wrapped("a();if(b)c();d();e()");
  expect(treeOf(wrapped(body), { code, tree: treeOf(code) })).toEqual(treeOf(wrapped(body)));
});

test("a compiler that has read the project sees what changes afterwards", async () => {
  const dir = mkdtempSync(join(tmpdir(), "stead-types-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  mkdirSync(join(dir, "node_modules"));
  symlinkSync(fileURLToPath(new URL("../node_modules/typescript", import.meta.url)), join(dir, "node_modules/typescript"));
  writeFileSync(join(dir, "tsconfig.json"), '{ "compilerOptions": { "lib": ["es5"] } }');
  writeFileSync(join(dir, "a.ts"), "export const a: string = 1;");
  const isCleanAfter = async (file: string, value: string) => {
    const isClean = (await warmTypes(dir))!;
    writeFileSync(join(dir, file), `export const a: number = ${value};`);
    return isClean();
  };
  expect([await isCleanAfter("a.ts", "1"), await isCleanAfter("b.ts", "''")]).toEqual([true, false]);
});

test("a script that never ends in the rehearsal does not hold up its correction", async () => {
  const task = (script: string): Task => [script, { files: [], entries: [] }, [], "test"];
  const freeLoader = rehearseLoad(startLoader(), task("for (;;);"));
  expect((await load(freeLoader(), task("() => {}"))).length).toBeGreaterThan(1_000_000);
});
