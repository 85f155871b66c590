// Imported .wasm files in the engine.

import { readFileSync } from "node:fs";
import { beforeAll, expect, test } from "vitest";
import { type InEngine, inEngine } from "../../platform/harness.js";
import { outcomeOf } from "../../platform/shown.js";
import { attempt, casesOf } from "./cases.js";
import { fromRust, fromText, pathOf } from "./files.js";

const wat = (name: string) => fromText(readFileSync(pathOf(`${name}.wat`), "utf8"));

/** Every instruction that loads or stores. */
const ACCESSES = [
  ...["i32", "i64", "f32", "f64", "v128"].flatMap((type) => [`${type}.load`, `${type}.store`]),
  ...["i32.load8", "i32.load16", "i64.load8", "i64.load16", "i64.load32", "v128.load8x8", "v128.load16x4", "v128.load32x2"].flatMap((name) => [`${name}_s`, `${name}_u`]),
  ...["i32.store8", "i32.store16", "i64.store8", "i64.store16", "i64.store32", "v128.load32_zero", "v128.load64_zero"],
  ...[8, 16, 32, 64].flatMap((bits) => [`v128.load${bits}_splat`, `v128.load${bits}_lane`, `v128.store${bits}_lane`]),
];

function accessOf(name: string): string {
  const [type, hasLane, isStore] = [name.split(".")[0], name.endsWith("lane"), name.includes("store")];
  const operand = isStore || hasLane ? "local.get 1" : "";
  return `(func (export "${name}") (param i32) (local ${type}) local.get 0 ${operand} ${name} offset=3 ${hasLane ? 1 : ""} ${isStore ? "" : "drop"})`;
}

const accesses = fromText(`(module (memory 1) ${ACCESSES.map(accessOf).join("")})`);
const FILES = { words: fromRust("words.rs"), memory: wat("memory"), imports: wat("imports"), accesses };
const { same } = casesOf(Object.fromEntries(Object.entries(FILES).map(([name, bytes]) => [name, new WebAssembly.Module(bytes)])));

let engine: InEngine;
beforeAll(() => {
  const source = `import { casesOf } from ${JSON.stringify(pathOf("cases.js"))};
import words from "./words.wasm";
import memory from "./memory.wasm?module";
import imports from "./imports.wasm";
import accesses from "./accesses.wasm";
export const access = (name, address) => void new WebAssembly.Instance(accesses).exports[name](address);
export function jobs(count, pages) {
  while (count-- > 0) {
    const job = { instance: new WebAssembly.Instance(words) };
    job.itself = job;
    job.instance.exports.memory.grow(pages);
  }
}
const { same, inEngine } = casesOf({ words, memory, imports });
export { countWords } from "./words.ts";
export const use = (name) => same[name]();
export const { call, compile, forge, stealBuffer } = inEngine;`;
  const files = Object.fromEntries(Object.entries(FILES).map(([name, bytes]) => [`src/${name}.wasm`, bytes]));
  engine = inEngine("./files.js", { ...files, "src/files.js": source, "src/words.ts": readFileSync(pathOf("words.ts")) });
}, 300_000);

test("the build has no warning", () => expect(engine.stderr).toBe(""));

test("Rust reads what JavaScript writes to its memory", () => {
  expect(engine.run("countWords", "two wörds\n and more")).toEqual({ value: 4 });
});

test.each(Object.keys(same))("as in Node: %s", async (name) => {
  const wanted = await outcomeOf(same[name]);
  expect(wanted).toHaveProperty("value");
  expect(engine.run("use", name)).toEqual(wanted);
});

test.each(ACCESSES)("%s reaches the last byte, and no further", (name) => {
  const inNode = new WebAssembly.Instance(new WebAssembly.Module(accesses)).exports[name] as (address: number) => void;
  const last = [1, 2, 4, 8, 16].map((width) => 65_536 - 3 - width).find((address) => !(attempt(() => inNode(address)) instanceof Error))!;
  expect(engine.run("access", name, last)).toHaveProperty("value");
  expect(() => engine.run("access", name, last + 1)).toThrow("access has crashed");
});

test.each([
  ["load", -4],
  ["loadFar", 1],
  ["store", -8, 0],
  ["copy", 65_535, 0, 2],
  ["copy", 0, 65_535, 2],
  ["fill", 65_537, 0, 0],
  ["fill", -1, 0, 2],
  ["indirect", 2, 0],
  ["indirect", 3, 0],
  ["indirect", 4, 0],
  ["indirect", -1, 0],
  ["endless"],
])("a trap crashes the call: %s %s %s", (...call) => {
  expect(() => engine.run("call", ...call)).toThrow("call has crashed");
});

test("code does not go on in a buffer that JavaScript has taken away", () => {
  expect(engine.run("stealBuffer")).toMatchObject({ thrown: "TypeError", message: expect.stringContaining("detached") });
});

test("code cannot make up a reference to a value of another call", () => {
  expect(engine.run("forge")).toEqual({ value: [null, null] });
});

test.each(["Module", "compile", "instantiate"])("WebAssembly.%s refuses bytes", (how) => {
  expect(engine.run("compile", how)).toEqual({ thrown: "CompileError", message: expect.stringContaining('write `import module from "./FILE.wasm"`') });
});

test.each([
  [12, 1, 160, 16],
  [1, 100, 0, 40],
])("dropped instances are freed: %d calls with %d, grown by %d pages", (calls, count, pages, mebibytesMax) => {
  const before = engine.memoryBytes();
  for (let call = 0; call < calls; call++) expect(engine.run("jobs", count, pages)).toHaveProperty("value");
  expect(engine.memoryBytes() - before).toBeLessThan(mebibytesMax * 2 ** 20);
});
