// Timers in the engine: as in Node, and only for one call of an action.

import { expect, test } from "vitest";
import { message } from "../../src/protobuf/codec.js";
import { Component } from "../component.js";
import { build, entity, HEAD } from "../project.js";
import { sameAsNode } from "./harness.js";

const Note = message<{ text: string }, "test.Note">("test.Note", () => [[1, "text", "string"]]);

await sameAsNode(new URL("./timers.cases.js", import.meta.url));

test("a call leaves no timer to the next one, and one that is set during the load never fires", () => {
  const source = `${HEAD}const seen = [];
setInterval(() => seen.push("load"), 1).unref();
class Actor {
  async add(ctx, { text }) {
    if (text === "throw") await new Promise(() => setTimeout(() => { throw new Error("in a timer"); }));
    setTimeout(() => seen.push("late"), 50);
    setInterval(() => seen.push("interval"), 50);
    setTimeout(() => seen.push("at once"));
    const began = Date.now();
    if (text === "race") seen.push(await Promise.race([ctx.sleep(3000).then(() => "slow"), ctx.sleep(10).then(() => "fast")]));
    if (text === "all") await Promise.all([ctx.sleep(20), ctx.sleep(20), new Promise((resolve) => setTimeout(resolve, 20))]);
    return { text: [...seen, Date.now() - began < 40].join() };
  }
  async read(ctx) { await ctx.sleep(5000); return { text: seen.splice(0).join() }; }
}
export default action(Actor, { service: Notes });`;
  const { stderr, component } = build({ "src/index.js": source });
  expect(stderr).toContain("setInterval is called while the module is loaded");
  const instance = new Component(component());
  const act = (method: string, text = "") => {
    const result = instance.act("test.Notes", method, Note.encode({ text }));
    return "reply" in result ? Note.decode(result.reply).text : result;
  };
  expect([act("Add"), act("Read")]).toEqual(["true", "at once"]);
  expect([act("Add", "race"), act("Read")]).toEqual(["at once,fast,true", "at once,fast"]);
  expect([act("Add", "all"), act("Read")]).toEqual(["at once,true", "at once"]);
  expect(act("Add", "throw")).toEqual({ crashed: expect.stringContaining("Error: in a timer") });
});

test("an entity that sets a timer is told what to use", () => {
  const { component } = build({ "src/index.js": entity("  add() { setTimeout(() => {}, 1); }", "  read() {}") });
  const instance = new Component(component());
  const result = instance.handle(instance.create("test.Notes", "ada"), "Add", new Uint8Array());
  expect(result).toEqual({ crashed: expect.stringContaining("only an action can use setTimeout: an entity sets a timer") });
});
