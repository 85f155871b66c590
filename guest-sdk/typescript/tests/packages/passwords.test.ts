// What the build does to packages that hash passwords. `services.js` compares their results.

import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { passwords } from "../../dist/build/passwords.js";

async function bundled(contents: string, resolveDir = import.meta.dirname): Promise<string> {
  const stdin = { contents, resolveDir };
  const { outputFiles, warnings } = await build({ stdin, bundle: true, write: false, plugins: [passwords()] });
  expect(warnings).toEqual([]);
  return outputFiles[0]!.text;
}

test.each(['import { hash } from "bcryptjs"; hash();', 'require("bcryptjs").hash();'])("%s gets the compiled code", async (source) => {
  expect(await bundled(source)).toContain("stead:library/crypto");
});

test("bcryptjs gets it under the name of the addon too", async () => {
  const dir = mkdtempSync(join(tmpdir(), "stead-alias-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  cpSync(join(import.meta.dirname, "node_modules/bcryptjs"), join(dir, "node_modules/bcrypt"), { recursive: true });
  expect(await bundled('import { hash } from "bcrypt"; hash();', dir)).toContain("stead:library/crypto");
});

test.each([
  ["bcrypt", "bcryptjs"],
  ["@node-rs/argon2", "argon2"],
])("the addon %s names %s", async (addon, other) => {
  expect(new Function(await bundled(`import { hash } from "${addon}"; hash();`))).toThrow(`import ${other} instead`);
});
