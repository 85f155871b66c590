// What the build does to packages that hash passwords. `services.js` compares their results.

import { build } from "esbuild";
import { expect, test } from "vitest";
import { passwords } from "../../dist/build/passwords.js";

async function bundled(contents: string): Promise<string> {
  const stdin = { contents, resolveDir: import.meta.dirname };
  const { outputFiles, warnings } = await build({ stdin, bundle: true, write: false, plugins: [passwords()] });
  expect(warnings).toEqual([]);
  return outputFiles[0]!.text;
}

test.each(['import { hash } from "bcryptjs"; hash();', 'require("bcryptjs").hash();'])("%s gets the compiled code", async (source) => {
  expect(await bundled(source)).toContain("stead:library/crypto");
});

test.each([
  ["bcrypt", "bcryptjs"],
  ["@node-rs/argon2", "argon2"],
])("the addon %s names %s", async (addon, other) => {
  expect(new Function(await bundled(`import { hash } from "${addon}"; hash();`))).toThrow(`import ${other} instead`);
});
