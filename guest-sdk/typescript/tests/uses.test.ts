import { expect, test } from "vitest";
import { StatementCache } from "../src/build/statements.js";
import { uses } from "../src/build/uses.js";

const treeOf = (code: string) => new StatementCache().parse(code);

function requests(members: string, more = "") {
  const { unused, optional } = uses(treeOf(`class A { ${members} } ${more}`), ["RunIt"]);
  return unused.includes("http") ? "never" : optional.includes("http") ? "possible" : "certain";
}

test.each([
  ["runIt(ctx) { return ctx.fetch(url) }", "certain"],
  ["runIt(c) { return client(c.fetch.bind(c)) }", "certain"],
  ["runIt(ctx) { const { fetch } = ctx }", "certain"],
  ["runIt(ctx) { return this.#ask(1, ctx) } #ask(n, c) { return send(c) }", "certain"],
  ["runIt(ctx) { return cache.fetch(key) }", "possible"],
  ["runIt(ctx) { return caches.map((ctx) => ctx.fetch(key)) }", "possible"],
  ["runIt(ctx) { return this.load(cache) } load(cache) { return cache.fetch(key) }", "possible"],
  ["runIt(ctx) { return new Client({ ctx }).ctx.fetch(url) }", "possible"],
])("in %s, requests are %s", (members, expected) => {
  expect(requests(members, "function send(context) { return context['fetch'](url) }")).toBe(expected);
});

test("with the global fetch, requests are possible", () => {
  expect(requests("runIt() { return open(url) }", "function open(url) { return host.startOpen(url) }")).toBe("possible");
});

test("texts, comments and definitions use nothing", () => {
  expect(requests("runIt(ctx) { return 'ctx.fetch(' /* ctx.fetch( */ } fetch() {}")).toBe("never");
});

test("a method that is not called on the spot counts", () => {
  expect(uses(treeOf("const read = ctx.secret.bind(ctx), { trailer } = ctx"), []).unused).toEqual(["http"]);
});
