// Code and dependencies that were written for Cloudflare Workers, and the warnings about what a function lacks.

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
  expect(printed).toEqual(["fine: workerd", ...usual.map((name) => `${name}: usual`)]);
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
    "src/raw.d.ts": 'declare module "*?raw";',
    "src/e.bin": Uint8Array.of(0, 255),
    "src/index.ts": `import a from "./a.html"; import b from "./b.txt"; import c from "./c.sql";
      import d from "./d.md?raw"; import e from "./e.bin";
      const texts: string[] = [a, b, c, d];
      console.log(JSON.stringify([...texts, e instanceof ArrayBuffer, ...new Uint8Array(e)])); ${APP}`,
  });
  expect(printed[0]).toContain("src/b.txt is not UTF-8");
  expect(JSON.parse(printed[1]!)).toEqual(["<p>é</p>\r\n", "\ufffd", "SELECT 1", "[ 1 ]", true, 0, 255]);
});

test("a project that has silenced the import of a text file still builds", () => {
  const printed = printedBy({
    "tsconfig.json": '{ "extends": "@stead/sdk/tsconfig.json", "include": ["src"] }',
    "src/a.txt": "a",
    "src/index.ts": `// @ts-expect-error\nimport a from "./a.txt" with { type: "text" }; console.log(a); ${APP}`,
  });
  expect(printed.join("\n")).toContain("warning TS2578");
});

test("JSON is parsed despite ?raw, with a warning that names the way to its text", () => {
  const printed = printedBy({
    "src/a.json": "[ 1 ]",
    "src/index.js": `import parsed from "./a.json?raw"; import text from "./a.json" with { type: "text" };
      console.log(JSON.stringify([parsed, text])); ${APP}`,
  });
  expect(printed).toEqual([expect.stringContaining("gives the parsed JSON"), '[[1],"[ 1 ]"]']);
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

test("a stand-in gets a warning however it is imported", () => {
  const uses: [missing: string, code: string][] = [
    ["os.hostname", 'export default async () => (await import("node:os")).hostname()'],
    ["os.homedir", 'export default () => import("os").then(({ homedir }) => homedir())'],
    ["os.tmpdir", 'import * as os from "os"; export default () => [os].map((system) => system.tmpdir())'],
    ["os.uptime", 'import * as os from "os"; export default () => os.default.uptime()'],
    [
      "os.loadavg",
      'const wrap = (all) => ({ all }), os = wrap(require("os")); module.exports = () => os.all.loadavg()',
    ],
    ["process.memoryUsage", "export default () => globalThis.process.memoryUsage()"],
    ["util.types.isProxy", 'import { types } from "util"; export default () => types.isProxy(1)'],
    ["stream.Duplex.toWeb", 'import { Duplex } from "stream"; export default () => Duplex.toWeb()'],
    ["zlib.createGzip().flush", 'import { createGzip } from "zlib"; export default () => createGzip().flush()'],
    ["module.createRequire", 'import all from "module"; export default () => all.createRequire()("a")'],
    [
      "cloudflare:workers.RpcTarget",
      'import { RpcTarget } from "cloudflare:workers"; export default () => new RpcTarget()',
    ],
    ["caches", "export default () => caches.default"],
    ["node:fs", 'export { readFile as default } from "node:fs"'],
    ["node:net", 'export default () => import("node:net")'],
  ];
  const innocent = 'import os from "os"; export default (url) => url.hostname + os.EOL';
  const codes = [...uses.map(([, code]) => code), innocent];
  const printed = printedBy({
    "package.json": "{}",
    ...Object.fromEntries(codes.map((code, at) => [`node_modules/p${at}/index.js`, code])),
    "src/index.js": codes.map((_, at) => `import p${at} from "p${at}"; globalThis.p${at} = p${at};`).join("") + APP,
  });
  const warnings = codes.map((_, at) => printed.filter((line) => new RegExp(`\\bp${at}\\b`).test(line)).join());
  expect(warnings).toEqual([...uses.map(([missing]) => expect.stringContaining(missing)), ""]);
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
