import { beforeAll, describe, expect, test } from "vitest";
import { build, entity } from "../project.js";
import { type InEngine, inEngine, sameAsNode } from "./harness.js";

// As in the engine.
process.env["TZ"] = "UTC";

await sameAsNode(new URL("./node/cases.js", import.meta.url));

describe("the engine's stack and heap", () => {
  let engine: InEngine;
  beforeAll(() => void (engine = inEngine(new URL("./node/limits.js", import.meta.url))), 300_000);

  test("the cycles of an action's garbage are freed at its end, and no others", () => {
    for (const counts of [[1, 0], [2, 1, 0], [3, 2, 1, 0]]) expect(engine.run("cycles")).toEqual({ value: { isFreed: true, counts } });
  });

  test("JSON that is nested too deeply gives an error that code can catch", () => {
    expect(engine.run("nested", 4096)).toEqual({ value: [1, 1, 8192, 8192] });
    const refused = { value: Array(4).fill("RangeError: JSON is nested more than 4096 levels deep") };
    for (const depth of [4097, 100_000]) expect(engine.run("nested", depth)).toEqual(refused);
  });

  test("a reviver gets the source of each primitive", () => {
    expect(engine.run("sources", '{"a": [1.0, "é", {"b": null}]}')).toEqual({ value: { a: ["1.0", '"é"', { b: "null" }] } });
  });
});

describe("what a function does not have", () => {
  let engine: InEngine;
  beforeAll(() => void (engine = inEngine(new URL("./node/unavailable.js", import.meta.url))), 300_000);

  test.each([
    ["fs.readFileSync", ": it has no files"],
    ["fs.promises.readFile", ": it has no files"],
    ["child_process.exec", ": it has no processes"],
    ["https.get", ": use fetch"],
    ["net.Socket", ": it has no sockets"],
    ["os.hostname", ""],
    ["util.parseArgs", ""],
    ["zlib.brotliCompressSync", ""],
    ["process.exit", ": return, or throw"],
    ['require("a") of createRequire', ": use `import`"],
  ])("%s can be imported, and throws an error that names it", (name, advice) => {
    expect(engine.run("use", name)).toEqual({ thrown: "Error", message: expect.stringContaining(`${name} is not available in a function${advice}`) });
  });

  test("the build names the file that imports a module that cannot work", () => {
    expect([...engine.stderr.matchAll(/unavailable\.js imports (\S+),/g)].map(([, name]) => name)).toEqual(["node:child_process", "node:fs", "node:https", "node:net"]);
  });

  test("the build names the missing parts of modules and globals that work, however they are imported", () => {
    expect([...engine.stderr.matchAll(/(unavailable\.c?js) refers to (.*), which/g)].map(([, file, names]) => `${file}: ${names}`)).toEqual([
      "unavailable.js: WebAssembly",
      "unavailable.cjs: os.hostname, os.uptime",
      'unavailable.js: DecompressionStream("brotli"), module.createRequire, process.exit, util.parseArgs, zlib.brotliCompressSync',
    ]);
    expect(engine.run("brotli")).toMatchObject({ message: expect.stringContaining("brotli") });
    expect(engine.run("webAssembly")).toEqual({ thrown: "ReferenceError", message: "WebAssembly is not defined" });
  });

  test("an import of a computed name is rejected with that name", () => {
    expect(engine.run("computedImport", "left-pad")).toMatchObject({ message: expect.stringContaining("left-pad") });
  });

  test("process.env has only NODE_ENV", () => {
    expect(engine.run("environment")).toEqual({ value: ["production", { undefined: "undefined" }, { undefined: "undefined" }] });
  });
});

test("the build warns of the project's own uses of process.env, and takes a package's files for workers", () => {
  const { status, stderr } = build({
    "src/index.js": `${entity("add() { return { text: process.env.PAYMENT_URL }; }", "read() { return { text: process.env.NODE_ENV + env.HOME }; }")}
import { env } from "node:process";
import facts from "both";
console.log(facts, process.env.NODE_ENV);`,
    "node_modules/both/package.json": JSON.stringify({ exports: { worker: "./worker.js", browser: "./dom.js" }, browser: { fs: false, zlib: false } }),
    "node_modules/both/worker.js": 'module.exports = `worker ${process.env.DEBUG} ${require("fs").readFileSync} ${require("zlib").gzip}`;',
    "node_modules/both/dom.js": "document.title;",
  });
  const warning = 'process.env has only NODE_ENV in a function; use ctx.setting("NAME") or ctx.secret("NAME")';
  expect(stderr.trim().split("\n").sort()).toEqual([`warning: src/index.js:4: ${warning}`, `warning: src/index.js:5: ${warning}`, "worker undefined undefined undefined production"]);
  expect(status).toBe(0);
});

test.each([
  ["await new Promise(() => {});", "a top-level await waits for a timer or a request"],
  ['await Promise.reject(new Error("no luck"));', "no luck\n    at (src/index.js:8)"],
])("the build refuses the top-level %s", (code, error) => {
  const { status, stderr } = build({ "src/index.js": entity("add() {} read() {}") + code });
  expect([status, stderr]).toEqual([1, expect.stringContaining(error)]);
});
