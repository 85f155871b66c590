// Code and dependencies that were written for Cloudflare Workers.

import { expect, test } from "vitest";
import { build, type Files } from "./project.js";

const APP = "export default { fetch() {} };";

function offering(name: string, forWorkerd: string, others: object = {}): Files {
  return {
    [`node_modules/${name}/package.json`]: JSON.stringify({
      exports: { workerd: "./workerd.js", ...others, default: "./usual.js" },
    }),
    [`node_modules/${name}/workerd.js`]: `${forWorkerd}; console.log("${name}: workerd");`,
    [`node_modules/${name}/usual.js`]: `console.log("${name}: usual");`,
  };
}

function printedBy(files: Files): string[] {
  const { status, stderr } = build(files);
  expect(status, stderr).toBe(0);
  return stderr.trim().split("\n");
}

test("each package gets its file for workerd only if that lacks nothing", () => {
  const usual = ["sockets", "bindings", "files", "global", "part", "worker"];
  const printed = printedBy({
    ...offering("fine", 'import os from "node:os"; os.arch()'),
    ...offering("sockets", 'export async function open() { try { await import("cloudflare:sockets"); } catch {} }'),
    ...offering("bindings", 'export { env } from "cloudflare:workers"'),
    ...offering("files", 'export { readFile } from "node:fs"'),
    ...offering("global", "export const rewriter = () => new HTMLRewriter()"),
    ...offering("part", 'import os from "node:os"; export const name = () => os.hostname()'),
    ...offering("worker", "", { worker: "./usual.js" }),
    "src/index.js": ["fine", ...usual].map((name) => `import "${name}";`).join("") + APP,
  });
  expect(printed).toEqual([
    "fine: workerd",
    ...usual.map((name) => `${name}: usual`),
    expect.stringContaining("for workerd of fine, whose results may differ"),
  ]);
});

test.each([
  ["?workerd", "fine: workerd"],
  ["!workerd", "fine: usual"],
])("a project that has decided on %s gets no warning", (condition, wanted) => {
  const printed = printedBy({
    ...offering("fine", ""),
    "package.json": JSON.stringify({ stead: { conditions: [condition] } }),
    "src/index.js": `import "fine"; ${APP}`,
  });
  expect(printed).toEqual([wanted]);
});

test("a project builds with the usual files if one for workerd throws when it is loaded", () => {
  const printed = printedBy({
    ...offering("eager", 'throw new Error("no binding")'),
    "src/index.js": `import "eager"; ${APP}`,
  });
  expect(printed).toEqual(["eager: usual", expect.stringMatching(/those of eager .*no binding.*!workerd/)]);
});

test("files are imported as text or bytes, with types", () => {
  const printed = printedBy({
    "tsconfig.json": '{ "extends": "@stead/sdk/tsconfig.json", "include": ["src"] }',
    "src/a.html": "<p>é</p>\r\n",
    "src/b.txt": Uint8Array.of(0xe9),
    "src/c.sql": "SELECT 1",
    "src/d.md": "[ 1 ]",
    "src/e.bin": Uint8Array.of(0, 255),
    "src/index.ts": `/// <reference types="@stead/sdk/files" />
      import a from "./a.html"; import b from "./b.txt"; import c from "./c.sql";
      import d from "./d.md?raw"; import e from "./e.bin";
      const texts: string[] = [a, b, c, d];
      console.log(JSON.stringify([...texts, e instanceof ArrayBuffer, ...new Uint8Array(e)])); ${APP}`,
  });
  expect(printed[0]).toContain("src/b.txt is not UTF-8");
  expect(JSON.parse(printed[1]!)).toEqual(["<p>é</p>\r\n", "\ufffd", "SELECT 1", "[ 1 ]", true, 0, 255]);
});

test("the import of a text file has no type until the project asks for one", () => {
  const printed = printedBy({
    "tsconfig.json": '{ "extends": "@stead/sdk/tsconfig.json", "include": ["src"] }',
    "src/a.txt": "a",
    "src/index.ts": `// @ts-expect-error\nimport a from "./a.txt";
      import b from "./a.txt?raw";
      // @ts-expect-error\nconsole.log(a, b); ${APP}`,
  });
  expect(printed.sort()).toEqual([
    "a a",
    expect.stringMatching(/ts:3:.*warning.*@stead.sdk.files/),
    expect.stringMatching(/ts:4:.*warning TS2578/),
  ]);
});

test("JSON and code stay modules despite ?raw, with a warning that names the way to their text", () => {
  const printed = printedBy({
    "src/a.json": "[ 1 ]",
    "src/b.js": "export default 2",
    "src/index.js": `import parsed from "./a.json?raw"; import text from "./a.json" with { type: "text" };
      import run from "./b.js?raw"; import code from "./b.js?raw" with { type: "text" };
      console.log(JSON.stringify([parsed, text, run, code])); ${APP}`,
  });
  expect(printed).toEqual([
    expect.stringContaining("gives the parsed JSON"),
    expect.stringContaining("b.js?raw is imported as code"),
    '[[1],"[ 1 ]",2,"export default 2"]',
  ]);
  const { stderr } = build({ "src/b.js": "", "src/index.js": 'export { default } from "./b.js?raw";' });
  expect(stderr).toContain('for the text add `with { type: "text" }`');
});

test("an import that cannot work says why", () => {
  const { stderr } = build({
    "src/a.md": "",
    "src/index.js": 'import "./a.md"; import "./b.md?raw"; import "cloudflare:sockets";',
  });
  expect(stderr).toContain("src/a.md is not code; add ?raw");
  expect(stderr).toContain('there is no file "./b.md?raw"');
  expect(stderr).toContain('a function has no module "cloudflare:sockets"');
});

test("each export that only Cloudflare calls gets a warning with its replacement", () => {
  const printed = printedBy({
    "src/room.js": 'import { DurableObject } from "cloudflare:workers"; export class Room extends DurableObject {}',
    "src/index.js": `import { WorkflowEntrypoint } from "cloudflare:workers"; import { http } from "@stead/sdk/http";
      export { Room } from "./room.js";
      export class Older { fetch() {} }
      export class Flow extends WorkflowEntrypoint {}
      export class Site { fetch() {} queue() {} }
      export default [{ fetch() {}, scheduled() {} }, http(new Site(), { prefix: "/a", name: "a.B" })];`,
  });
  const wanted = [
    /Flow.*a workflow/,
    /Older.*an entity/,
    /Room.*an entity/,
    /scheduled.*stead.cron/,
    /queue.*a consumer/,
  ];
  expect(printed).toEqual(wanted.map((text) => expect.stringMatching(text)));
});

test("a top-level await behind `export *` is waited for, or gets a warning", () => {
  const printed = printedBy({
    "node_modules/both/package.json": '{ "sideEffects": false }',
    "node_modules/both/index.js": 'export * from "./list.js";',
    "node_modules/both/list.js": "export const list = await [1];",
    "src/later.js": 'export * from "both/list.js";',
    "src/index.js": `import { list } from "both"; console.log(list.length);
      globalThis.later = () => import("./later.js"); ${APP}`,
  });
  expect(printed).toEqual([expect.stringMatching(/src.later.js does not wait/), "1"]);
});

test("a module is started that is imported both through `export *` and with `import()`", () => {
  const printed = printedBy({
    "node_modules/both/package.json": '{ "sideEffects": false }',
    "node_modules/both/index.js": 'export * from "./list.js";',
    "node_modules/both/list.js": "export const list = [1];",
    "src/later.js": 'import { more } from "./more.js"; export function all() { return more; }',
    "src/more.js": 'export const more = [2]; console.log("too early");',
    "src/index.js": `import { list } from "both"; console.log(list.length);
      globalThis.later = () => [import("both/list.js"), import("./later.js")]; ${APP}`,
  });
  expect(printed).toEqual(["1"]);
});
