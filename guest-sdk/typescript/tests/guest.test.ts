// Functions as a host runs them: QuickJS in WebAssembly, here in Node.

import { expect, test } from "vitest";
import { message } from "../src/protobuf/codec.js";
import { Component, NOW_MS } from "./component.js";
import { build, entity, HEAD } from "./project.js";

const Note = message<{ text: string }, "test.Note">("test.Note", () => [[1, "text", "string"]]);
const SERVICE = "test.Notes";

function built(source: string): Component {
  const { stderr, component } = build({ "src/index.js": source });
  expect(stderr).toBe("");
  return new Component(component());
}

/** Runs `add` of an entity with this body, a line of its own. */
function added(body: string, text = ""): unknown {
  const component = built(entity("  add(ctx, { text }) {", body, "  }", "  read() { return {}; }"));
  const result = component.handle(component.create(SERVICE, "ada"), "Add", Note.encode({ text }));
  return "reply" in result ? Note.decode(result.reply).text : result;
}

function acted(body: string): unknown {
  const source = `${HEAD}class Actor {\n  async add(ctx, { text }) {\n${body}\n  }\n  read() { return {}; }\n}
export default action(Actor, { service: Notes });\n`;
  const result = built(source).act(SERVICE, "Add", Note.encode({ text: "x" }));
  return "reply" in result ? Note.decode(result.reply).text : result;
}

test("texts of every kind pass through", () => {
  const component = built(entity("  add(ctx, { text }) { return { text: text + text }; }", "  read() { return {}; }"));
  const ada = component.create(SERVICE, "ada");
  for (const text of ["", "kettle", "süß ☕ 🫖", "é".repeat(30_000)]) {
    expect(component.handle(ada, "Add", Note.encode({ text }))).toEqual({ reply: Note.encode({ text: text + text }) });
  }
});

test("an error is shown with the lines of the user's source", () => {
  const result = added("    return [1].map(() => text.no.such);") as { crashed: string };
  expect(result.crashed).toMatch(/^TypeError: cannot read property 'such' of undefined\n {4}at \(src\/index.js:5\)\n {4}at add \(src\/index.js:5\)\n/);
});

test("an event that would not be stored is an error", () => {
  const crashed = (text: string) => ({ crashed: expect.stringContaining(text) });
  expect(added("    return () => ctx.emit(Note({}));")).toEqual(crashed("before the handler returns"));
  expect(added('    ctx.emit({ $type: "test.Other" });')).toEqual(crashed("test.Other"));
  const component = built(entity("  add(ctx) { (globalThis.first ??= ctx).emit(Note({})); return {}; }", "  read() { return {}; }"));
  const add = (id: string) => component.handle(component.create(SERVICE, id), "Add", Note.encode({}));
  expect([add("ada"), add("bob")]).toEqual([{ reply: Note.encode({}) }, crashed("before the handler returns")]);
});

test("the clock shows the time of the command", () => {
  expect(added("    return { text: `${Date.now()} ${+ctx.now}` };")).toBe(`${NOW_MS} ${NOW_MS}`);
});

test("commands, rejections and dropped entities leave nothing in memory", () => {
  const add = "  add(ctx, note) { this.cycle = this; ctx.emit(Note(note)); if (!note.text) throw new Rejection(5, ctx.commandId); return note; }";
  const component = built(entity(add, "  read() { return {}; }"));
  const [kettle, nothing] = [Note.encode({ text: "kettle" }), Note.encode({})];
  const after = (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      const ada = component.create(SERVICE, "ada");
      if (!("reply" in component.handle(ada, "Add", kettle) && "rejected" in component.handle(ada, "Add", nothing))) expect.fail("it crashed");
      component.drop(ada);
    }
    return component.memoryBytes;
  };
  expect(after(5_000) + 65_536).toBeGreaterThanOrEqual(after(15_000));
});

test("a rejection has its text", () => {
  expect(added("    throw new Rejection(5, 'no ' + text);", "tea")).toEqual({ rejected: "no tea" });
});

test("a rejection after the events were applied is a crash", () => {
  const result = added("    ctx.emit(Note()); return () => { throw new Rejection(5, 'late'); };") as { crashed: string };
  expect(result.crashed).toMatch(/^Error: add was rejected after the state had changed.*caused by Rejection: late/s);
});

test("an entity that returns a promise is told that it cannot", () => {
  const result = added("    return Promise.resolve({});") as { crashed: string };
  expect(result.crashed).toContain("add returned a promise: the methods of an entity are synchronous");
});

test("a callback that an entity does not await runs after the handler, and crashes the command if its work would be lost", () => {
  const ways = `const ways = {
  log: () => console.log("late"),
  emit: (ctx) => ctx.emit(Note({})),
  effect: (ctx) => ctx.effect(Notes.add({})),
  state: (_, entity) => entity.count++,
  reject() { throw new Rejection(5, "too late"); },
};`;
  const add = "  add(ctx, { text }) { const late = Promise.resolve().then(() => ways[text](ctx, this)); if (text === 'effect') late.catch(() => {}); ctx.effect(Notes.add({})); return {}; }";
  const bytes = build({ "src/index.js": entity("  count = 0;", add, "  read() { return {}; }") + ways }).component();
  const run = (component: Component, text: string) => component.handle(component.create(SERVICE, "ada"), "Add", Note.encode({ text }));
  const harmless = new Component(bytes);
  expect([run(harmless, "log"), run(harmless, "log"), harmless.printed()]).toEqual([{ reply: Note.encode({}) }, { reply: Note.encode({}) }, "late\nlate\n"]);
  for (const [way, error] of Object.entries({
    emit: /call ctx.emit\(..\) before the handler returns, not in a `.then\(..\)`.*src\/index.js:12/s,
    effect: /call ctx.effect\(..\) before the handler returns/,
    state: /count was changed in a `.then\(..\)`/,
    reject: /a promise that nobody awaits was rejected.*too late/s,
  })) {
    expect(run(new Component(bytes), way), way).toEqual({ crashed: expect.stringMatching(error) });
  }
});

test("an action awaits promises of every kind", () => {
  const body = `    const both = await Promise.all([Promise.resolve(text), (async () => 'y')()]);
    for await (const more of (async function* () { yield 'z'; })()) both.push(more);
    return { text: both.join('') };`;
  expect(acted(body)).toBe("xyz");
});

test("calls overlap, but those whose promises are dropped happen in order, before the response; what is left is named", () => {
  const source = `${HEAD}const ways = {
  all: (call) => Promise.all([call("a"), call("b")]),
  async kept(call) { const a = call("a"); await call("b"); await a; },
  dropped(call) { call("a"); call("b"); },
  async caught(call) { call("a").catch(() => {}); await call("b"); },
  async keptCaught(call) { const a = call("a").catch(() => {}); await call("b"); await a; },
  async caughtTwice(call) { call("a").catch(() => {}).catch(() => {}); await call("b"); },
  async returned(call) { const a = (async () => call("a"))(); await call("b"); await a; },
  chained(call) { call("a").then(() => call("b")); },
  race: (call) => Promise.race([call("a"), call("b")]),
  limited: (call, ctx) => Promise.race([call("a"), ctx.sleep(500), ctx.sleep(900).then(() => "late")]),
  async beside(call, ctx) { (async () => { await ctx.sleep(500); await call("a"); })(); await Promise.race([call("b")]); },
  async unrelated(call) { (async () => { await call("a"); })(); await Promise.race([call("b")]); },
  timer() { setTimeout(() => {}, 500); },
  unref() { setTimeout(() => {}, 500).unref(); },
};
class Actor {
  async add(ctx, { text }) { await ways[text]((text) => ctx.call(Notes.add({ text })), ctx); return {}; }
  read() { return {}; }
}
export default action(Actor, { service: Notes });`;
  const component = built(source);
  const calls = (text: string) => {
    expect(component.act(SERVICE, "Add", Note.encode({ text }))).toHaveProperty("reply");
    return component.calls.splice(0).join(", ");
  };
  for (const way of ["all", "kept", "keptCaught", "returned"]) expect(calls(way), way).toBe("start a, start b, end b, end a");
  for (const way of ["dropped", "caught", "caughtTwice", "chained"]) expect(calls(way), way).toBe("start a, end a, start b, end b");
  expect(calls("race")).toBe("start a, start b, end b");
  expect([component.printed(), component.discards]).toEqual(["", 1]);
  const left = { limited: [/^$/, 0], unref: [/^$/, 0], timer: [/^$/, 1], beside: [/after a ctx.sleep was cancelled/, 1], unrelated: [/Add was cancelled/, 1] } as const;
  for (const [way, [printed, discards]] of Object.entries(left)) {
    component.discards = 0;
    calls(way);
    expect([component.printed(), component.discards], way).toEqual([expect.stringMatching(printed), discards]);
  }
});

test("an action that awaits what never comes is told so", () => {
  const result = acted("    await new Promise(() => {});") as { crashed: string };
  expect(result.crashed).toContain("Add awaits something that never comes: no call, request, stream or timer of it is pending");
});

test("the clock of an action runs, and a rejection that nobody awaits is logged", () => {
  const source = `${HEAD}class Actor {
  async add(ctx) {
    (async () => { throw new Error("not sent"); })();
    const late = Promise.reject(new Error("handled"));
    await 0;
    await late.catch(() => {});
    const began = Date.now();
    return { text: [performance.now() - began, ctx.now - began].join() };
  }
  read() { return {}; }
}
export default action(Actor, { service: Notes });`;
  const component = built(source);
  expect(component.act(SERVICE, "Add", new Uint8Array())).toEqual({ reply: Note.encode({ text: "1,2" }) });
  expect(component.printed()).toMatch(/^Unhandled rejection of a promise that nobody awaits: Error: not sent\n {4}at \(src\/index.js:5\)(?!.*handled\n)/s);
});

test("no two generators or constructors have the same numbers, and the host can ask for the fields", () => {
  const add = "  add(ctx) { return { text: [this.own[0], Math.random(), ctx.random()].join() }; }";
  const component = built(entity("  own = [Math.random()]; #hidden = { n: 1 }; #method() {}", add, "  read() { return {}; }"));
  const entities = ["ada", "bob"].map((id) => component.create(SERVICE, id));
  const reply = (at: number, method: string) => (component.handle(entities[at]!, method, new Uint8Array(), BigInt(7 + at)) as { reply: Uint8Array }).reply;
  const numbers = [0, 1].flatMap((at) => Note.decode(reply(at, "Add")).text.split(","));
  expect(new Set(numbers).size).toBe(6);
  expect(new TextDecoder().decode(reply(0, "stead.Picture"))).toBe(`own[0]\t${numbers[0]}\n#hidden.n\t1`);
});

test("what is printed reaches the host", () => {
  const component = built(entity("  add() { console.log('a', { b: [1n, new Map([['c', null]])] }); return {}; }", "  read() { return {}; }"));
  component.handle(component.create(SERVICE, "ada"), "Add", new Uint8Array());
  expect(component.printed()).toBe('a { b: [1n, Map {"c" => null}] }\n');
});

test("random numbers follow from the command", () => {
  const component = built(entity("  add(ctx) { return { text: `${Math.random()} ${ctx.random()}` }; }", "  read() { return {}; }"));
  const ada = component.create(SERVICE, "ada");
  const [first, again, other] = [1n, 1n, 2n].map((seed) => component.handle(ada, "Add", new Uint8Array(), seed));
  expect(first).toEqual(again);
  expect(first).not.toEqual(other);
});

test("entities that share an instance have states of their own, and globals in common", () => {
  const source = `let common = 0;\n${entity("  own = 0;", "  add() { return { text: `${++this.own} ${++common}` }; }", "  read() { return {}; }")}`;
  const component = built(source);
  const [ada, bob] = [component.create(SERVICE, "ada"), component.create(SERVICE, "bob")];
  const texts = [ada, bob, ada].map((entity) => Note.decode((component.handle(entity, "Add", new Uint8Array()) as { reply: Uint8Array }).reply).text);
  expect(texts).toEqual(["1 1", "1 2", "2 3"]);
});
