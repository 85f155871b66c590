// A builder that stays must reuse its work on packages, and yet give what a new builder would give.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { parse } from "acorn";
import { expect, onTestFinished, test } from "vitest";
// Compiled, because the bundler reads the compiled platform.
import { Bundler } from "../dist/build/bundle.js";
import { readProject } from "../dist/build/project.js";
import { StatementCache } from "../dist/build/statements.js";
import { PieceResults } from "../dist/build/syntax.js";
import { templateOf } from "../dist/build/template.js";
import { build, entity, type Files, writeProject } from "./project.js";

function projectOf(files: Files): string {
  const dir = mkdtempSync(join(tmpdir(), "stead-standby-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeProject(dir, files);
  return dir;
}

function edit(dir: string, files: Files): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), text);
  }
}

function newBundler(): Bundler {
  const bundler = new Bundler({ isStandby: true });
  onTestFinished(() => bundler.end());
  return bundler;
}

function standbyIn(dir: string) {
  const log = openSync(join(dir, "log"), "a");
  const task = ["build", "--descriptors", "descriptors", "--out", "out.wasm", "--standby"];
  const builder = spawn(process.execPath, ["node_modules/@stead/sdk/bin/build.js", ...task], {
    cwd: dir,
    stdio: ["pipe", "pipe", log],
  });
  closeSync(log);
  onTestFinished(() => void builder.kill());
  const responses = createInterface({ input: builder.stdout! })[Symbol.asyncIterator]();
  const buildAfter = async (files: Files): Promise<string> => {
    edit(dir, { ...files, log: "" });
    builder.stdin!.write("stay\n");
    let response = "";
    while (response === "") response = (await responses.next()).value;
    const said = readFileSync(join(dir, "log"), "utf8");
    return said + response;
  };
  return { builder, buildAfter };
}

const CALL = "(function({a=1,b}){return`${{a}}`})(c)";
const DECLARATION = "function declared(a){return/}/.test(a)}";

test.each([
  `z();${DECLARATION}/a/.test(b);${CALL};/a/.test(b)`,
  `${CALL};${CALL};${CALL}.more`,
  `if(b)${CALL};else d()`,
  `a=${DECLARATION}/2;{${CALL};}b="${CALL};"`,
])("%s is parsed as if it were the first", (body) => {
  const wrapped = (statements: string) => `"use strict";(()=>{${statements}})();`;
  const cache = new StatementCache();
  cache.parse(wrapped(`${CALL};if(b)${CALL};${DECLARATION}${CALL}`));
  expect(cache.parse(wrapped(body))).toEqual(parse(wrapped(body), { ecmaVersion: "latest" }));
});

test("an edit before a package has neither the package nor the SDK parsed and analysed again", async () => {
  const functions = Array.from({ length: 2000 }, (_, number) => `(text) => new URL(text + ${number})`);
  const dir = projectOf({
    "node_modules/large/index.js": `export const all = [${functions.join()}];`,
    "src/text.js": 'export let text = "first";',
    "src/index.js": 'import { text } from "./text.js"; import { all } from "large"; export default all[0](text);',
  });
  const bundler = newBundler();
  const results = new PieceResults<number>();
  const work = async () => {
    const before = bundler.statements.parsedLength;
    const { code, tree, sources } = await bundler.bundle(readProject(dir));
    let nodes = 0;
    results.of(
      tree,
      (piece) => (nodes += piece.length),
      (root) => sources.ownersWithin(root),
    );
    return { code, nodes, parsed: bundler.statements.parsedLength - before };
  };
  const first = await work();
  edit(dir, { "src/text.js": 'export let text = "a longer second";' });
  const second = await work();
  expect(second.code).toContain("a longer second");
  expect(second.parsed).toBeLessThan(second.code.length / 25);
  expect(second.nodes).toBeLessThan(first.nodes / 25);
});

test("after each kind of change, the bundle and its warnings are those of a new builder", async () => {
  const jsx = (source: string) => JSON.stringify({ compilerOptions: { jsx: "react-jsx", jsxImportSource: source } });
  const entry = (code: string) => ({ "src/index.js": `${code}; export default [];` });
  const socket = "globalThis.connect = () => new WebSocket(1);";
  const dir = projectOf({
    "package.json": "{}",
    "tsconfig.json": jsx("one"),
    "src/page.jsx": "console.log(<p />);",
    "node_modules/one/index.js": socket,
    "node_modules/two/index.js": socket,
    "node_modules/one/jsx-runtime.js": "export const jsx = () => 1;",
    "node_modules/two/jsx-runtime.js": "export const jsx = () => 2;",
    "linked/package.json": '{ "exports": { "other": "./b.js", "default": "./a.js" } }',
    "linked/a.js": "console.log(1);",
    "linked/b.js": "console.log(3);",
  });
  symlinkSync("../linked", join(dir, "node_modules/linked"));
  const changes: Files[] = [
    entry('import "one"'),
    entry('import "two"'),
    { "node_modules/two/index.js": "globalThis.connect = () => new EventSource(new URL(1));" },
    entry('import "two"; await 1'),
    { "src/index.js": "export default { fetch() {} };" },
    entry('import "linked"; import "./page.jsx"'),
    { "linked/a.js": "console.log(2);" },
    { "tsconfig.json": jsx("two") },
    { "package.json": '{ "stead": { "conditions": ["other"] } }' },
  ];
  const resultOf = async (bundler: Bundler) => {
    const { code, warnings, positions } = await bundler.bundle(readProject(dir));
    return JSON.stringify({ code, warnings, positions });
  };
  const staying = newBundler();
  const seen = new Set<string>();
  for (const change of changes) {
    edit(dir, change);
    const result = await resultOf(staying);
    expect(result === (await resultOf(newBundler())), JSON.stringify(change)).toBe(true);
    seen.add(result);
  }
  expect(seen.size).toBe(changes.length);
});

test("the script of a page follows the files that it imports", async () => {
  const dir = projectOf({
    "tsconfig.json": "{}",
    "src/index.js": 'import page from "../web/page.ts?script"; export default page;',
    "web/page.ts": 'import { title } from "./title.js"; document.title = title;',
  });
  const bundler = newBundler();
  const codeWith = async (title: unknown): Promise<string> => {
    edit(dir, { "web/title.ts": `export const title = ${JSON.stringify(title)};` });
    return (await bundler.bundle(readProject(dir))).code;
  };
  expect(await codeWith("first title")).toContain("first title");
  await expect(codeWith(2)).rejects.toThrow("TS2322");
  expect(await codeWith("third title")).toContain("third title");
});

test("one builder reports each warning and error, and builds their corrections", async () => {
  const dir = projectOf({
    "tsconfig.json": '{ "extends": "@stead/sdk/tsconfig.json", "include": ["src/*.ts"] }',
    "node_modules/counted/package.json": '{ "type": "module", "main": "index.js" }',
    "node_modules/counted/index.js": "export const count = 1; globalThis.connect = () => new WebSocket(1);",
    "node_modules/counted/index.d.ts": "export const count: number;",
    "src/index.js": `import "./typed.ts";\n${entity("add() {}", "read() {}")}`,
  });
  const { builder, buildAfter } = standbyIn(dir);
  const saidAfter = async (files: Files): Promise<string> => {
    const said = await buildAfter(files);
    expect(said).toContain("the package counted refers to WebSocket");
    return said;
  };
  const typed = (code: string) => ({ "src/typed.ts": `import { count } from "counted";\n${code}` });

  expect(await saidAfter(typed("console.log(count * 7);"))).toMatch(/\n7\nstead: built$/);
  expect(await saidAfter({ "node_modules/counted/index.d.ts": "export const count: string;" })).toMatch(
    /TS2362.*failed$/s,
  );
  expect(await saidAfter(typed("while (count * 1);"))).toMatch(/TS2362.*failed$/s);
  expect(await saidAfter(typed("throw new Error(count);"))).toMatch(/src\/typed.ts:2.*failed$/s);
  expect(await saidAfter({ ...typed("console.log(count);"), "src/new.ts": "export let a: 1 = 2;" })).toMatch(
    /TS2322.*failed$/s,
  );
  expect(await saidAfter({ "src/new.ts": "let a = 1; export {};" })).toMatch(/\n1\nstead: built$/);
  const stricter = {
    extends: "@stead/sdk/tsconfig.json",
    include: ["src/*.ts"],
    compilerOptions: { noUnusedLocals: true },
  };
  expect(await saidAfter({ "tsconfig.json": JSON.stringify(stricter) })).toMatch(/TS6133.*failed$/s);

  // An older host asks in this way.
  rmSync(join(dir, "src/new.ts"));
  builder.stdin!.write("\n");
  expect(await once(builder, "exit")).toEqual([0, null]);
});

test("an edit keeps the compiled template, and runs and fails as a whole bundle does", async () => {
  const filesWith = (text: string, version = 1): Files => ({
    "node_modules/late/index.js": `console.log("late ${version}", globalThis.early); export const run = (code) => code();`,
    "src/early.js": `import { hoisted } from "./index.js";
      export class Failed extends Error { static of = () => new Failed("${text}"); }
      globalThis.early = hoisted().next().value;`,
    "src/index.js": `import { Failed } from "./early.js";
      import { run } from "late";
      export function* hoisted() { yield "${text}"; }
      const { length } = String.raw\`${text}
        ${"é".repeat(50)}\`, named = () => {
        throw Failed.of();
      };
      for (var round = 0; round < 2; round++) console.log(round, length, named.name, Failed.name, String(hoisted));
      run(named);
      export default [];`,
  });
  const dir = projectOf({});
  const { buildAfter } = standbyIn(dir);
  const bundler = newBundler();
  const templates: string[] = [];
  for (const files of [filesWith("first"), filesWith("a longer second"), filesWith("a longer second", 2)]) {
    const said = await buildAfter(files);
    expect(said).toMatch(/early.js:2.*index.js:6.*index.js:9/s);
    expect(said).toBe(`${build(files).stderr}stead: failed`);
    templates.push(templateOf(await bundler.bundle(readProject(dir)))!.script);
  }
  expect(templates.map((template) => templates.indexOf(template))).toEqual([0, 0, 2]);
});
