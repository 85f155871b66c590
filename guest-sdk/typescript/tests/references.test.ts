import { expect, test } from "vitest";
import { mayExportApp } from "../src/build/apps.js";
import { references } from "../src/build/references.js";
import { StatementCache } from "../src/build/statements.js";
import { build, entity } from "./project.js";

const treeOf = (code: string) => new StatementCache().parse(code);

const found = (code: string) => references(treeOf(code), { ownerOf: () => "a.js", ownersWithin: () => "" });

test.each([
  "new URL(a)",
  "typeof URL",
  "({ URL })",
  "class A extends URL {}",
  "({ [URL]: 1 })",
  "globalThis.URL",
  "self['URL']",
  "'URL' in globalThis",
])("%s refers to a global", (code) => {
  expect([...found(code).globals.keys()]).toContain("URL");
});

test.each([
  "const { URL: A } = globalThis",
  "const root = typeof self == 'object' ? self : {}; root.URL",
  "for (const name of ['URL']) globalThis[name]",
])("%s may refer to a global", (code) => {
  expect(found(code).possibleGlobals).toContain("URL");
});

test.each([
  "a.URL",
  "({ URL: 1 })",
  "class A { URL() {} }",
  "class URL {}; new URL",
  "({ a: [URL] }) => URL",
  "typeof globalThis; globalThis.a; b.URL; 'URL'",
])("%s refers to no global of that name", (code) => {
  const { globals, possibleGlobals } = found(code);
  expect([...globals.keys(), ...possibleGlobals]).not.toContain("URL");
});

test("a module contains what it names, and what that names", () => {
  const source = (code: string) => ({ "src/index.js": `${entity("add() {}", "read() {}")}\n${code}` });
  const plain = build(source("try { globalThis[atob('VVJM')] } catch (error) { console.log(error.message) }"));
  expect(plain.stderr).toContain("the build has left out URL, because no code names it");
  // The variable hides the global only in its function.
  const using = build(source("console.log(((URL) => URL)(1), new URL('http://a/?b=c').searchParams.get('b'), URL.name)"));
  expect(using.stderr).toBe("1 c URL\n");
  expect(using.component().length).toBeGreaterThan(plain.component().length + 100_000);
});

test("the build warns of a global that functions lack, with the package that refers to it", () => {
  const { status, stderr } = build({
    "src/index.js": `import { connect } from "sockets";\n${entity("add() { connect() }", "read() {}")}`,
    "node_modules/sockets/index.js": "export const connect = () => new WebSocket(document.URL)",
  });
  expect(stderr).toBe("warning: the package sockets refers to WebSocket, which a function does not have: using it throws a ReferenceError\n");
  expect(status).toBe(0);
});

test("the signal of an action is a value, and that of a workflow is not", () => {
  const codes = ["ctx.signal.aborted", "ctx.signal.throwIfAborted()", "({ signal }) => signal", "ctx.signal(approve)"];
  expect(codes.map((code) => found(code).values.has("signal"))).toEqual([true, true, true, false]);
});

test.each([
  ["var all = { fetch() {} }", true],
  ["ctx.fetch(); var app = new Hono(), all = [value(), app]", true],
  ["ctx.fetch(); var some = [view(), action2()], all = [...some, value()]", false],
  ["var all = made()", false],
])("after %s, it is %s that a module needs the code for handlers", (start, needs) => {
  const code = `${start}; serve(all)`;
  expect(mayExportApp(treeOf(code), found(code))).toBe(needs);
});
