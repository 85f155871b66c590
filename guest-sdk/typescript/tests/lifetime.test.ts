// Deletion, erasure and expiry: what the host is told, and what the test kit makes of it.

import { describe, expect, test } from "vitest";
import { action, ActionContext, Code, Deleted, Deleted_Reason, eventSourced, pack, Rejection, replicated, ReplicatedContext } from "../src/index.js";
import { State, Status, unpack, value, view, workflow, WorkflowContext } from "../src/index.js";
import { message } from "../src/protobuf/codec.js";
import { service } from "../src/protobuf/service.js";
import { foldView, scenario, valueScenario, workflowScenario } from "../src/testing/index.js";
import { Component } from "./component.js";
import { build, entity } from "./project.js";

const Text = message<{ text: string }, "test.Text">("test.Text", () => [[1, "text", "string"]]);
const Texts = service("test.Texts", { do: ["Do", Text, Text] });
const Flows = service("test.Flows", { do: ["Do", Text, Status, undefined, "start"] });

/** A word without a meaning is written. `timer:WORD` does WORD in two seconds. */
function obey(ctx, text: string, write: (text: string) => void): void {
  for (const word of text.split(" ").filter(Boolean)) {
    const [verb, rest] = word.split(":");
    if (verb === "delete" || verb === "erase" || verb === "neverExpire") ctx[verb]();
    else if (verb === "expire") ctx.expireAfter(Number(rest));
    else if (verb === "timer") ctx.timer(rest, { after: 2000 }, Texts.do({ text: rest }));
    else if (verb === "cancel") ctx.cancelTimer(rest);
    else if (verb === "reject") throw new Rejection(Code.Aborted, "as told");
    else write(word);
  }
}

class Events {
  text = "";

  do(ctx, { text }) {
    obey(ctx, text, (text) => ctx.emit(Text({ text })));
    return () => ({ text: this.text });
  }

  apply({ text }) {
    this.text += text;
  }
}

class Snapshots extends Events {
  snapshot() {
    return { text: this.text };
  }

  restore({ text }) {
    this.text = text;
  }
}

class Values {
  do(ctx, { text }) {
    obey(ctx, text, (text) => ctx.update({ text }));
    return ctx.state ?? {};
  }
}

class Flow {
  async run(ctx: WorkflowContext, request) {
    await ctx.sleep(100_000);
    if (request.text === "reject") throw new Rejection(Code.Aborted, "as told");
    return request;
  }
}

const common = { service: Texts, journal: "texts" };
/** Each registers a class of its own. */
const declare = {
  events: (settings = {}, base = Snapshots) => eventSourced(class Made extends base {}, { ...common, events: [Text], snapshot: Text, ...settings }),
  value: (settings = {}) => value(class extends Values {}, { ...common, state: Text, ...settings }),
  workflow: (settings = {}) => workflow(class extends Flow {}, { ...common, service: Flows, result: Text, ...settings }),
  action: (settings = {}) => action(class extends Values {}, { service: Texts, ...settings }),
  replicated: (settings = {}) => replicated(class extends Values {}, { ...common, ...settings }),
  view: (settings = {}) => view({ ...common, events: [Text], row: Text, update: () => {}, ...settings }),
};

function handle(kind: string, text: string) {
  return declare[kind]().create("one").handle({ method: "Do", payload: Text.encode({ text }), metadata: [] });
}

const order = (method: string, ms: bigint) => ({ name: "", timer: { due: { tag: "after-ms", val: ms }, everyMs: null, method, payload: new Uint8Array() } });

describe.each(["events", "value"])("an entity with %s", (kind) => {
  const made = (settings = {}) => (kind === "value" ? valueScenario : scenario)(declare[kind](settings).code, "one");
  const run = (entity, text: string) => entity.when("do", { text });
  const textOf = (entity) => run(entity, "").reply.text;

  test.each([
    ["a delete", "delete", []],
    ["", "none", []],
    ["expire:1 delete expire:2", "delete", []],
    ["a expire:1 erase", "delete", [order("stead.Erase", 0n)]],
    ["delete erase delete", "delete", [order("stead.Erase", 0n)]],
    ["neverExpire expire:1 expire:3.5", "none", [order("stead.Expire", 3n)]],
    ["expire:1 neverExpire", "none", [{ name: "", timer: null }]],
  ])("gives the host at most one order for '%s'", (words, tag, timers) => {
    expect(handle(kind, words)).toMatchObject({ stateChange: { tag }, timers });
  });

  test("is new after its deletion, and has only the timers of that command", () => {
    const entity = made();
    run(entity, "a timer:old expire:3000");
    run(entity, "b timer:new delete").thenDeleted().thenReply({ text: kind === "value" ? "" : "ab" });
    expect([textOf(entity), entity.advance(60_000).fired.length, textOf(entity), entity.expiresAtMs]).toEqual(["", 1, "new", undefined]);
  });

  test("is new after its erasure, and has no timers", () => {
    const entity = made();
    run(entity, "a timer:old");
    run(entity, "b timer:new erase").thenErased();
    expect([entity.advance(60_000).fired, textOf(entity)]).toEqual([[], ""]);
  });

  test("is not ended by a rejected command", () => {
    const entity = made();
    run(entity, "a timer:b");
    run(entity, "expire:1 erase reject").thenRejected(Code.Aborted);
    expect([textOf(entity), entity.expiresAtMs, entity.advance(2000).fired.length]).toEqual(["a", undefined, 1]);
  });

  test("has checks that tell the outcomes apart", () => {
    run(made(), "expire:1000").thenExpiresAfter(1000).thenTimers();
    run(made(), "a neverExpire").thenNeverExpires();
    expect(() => run(made(), "erase").thenDeleted()).toThrow("erase(), not for delete()");
    expect(() => run(made(), "delete").thenErased()).toThrow("delete(), not for erase()");
    expect(() => run(made(), "a").thenDeleted()).toThrow("asks for nothing");
    expect(() => run(made(), "expire:2").thenExpiresAfter(1)).toThrow("expireAfter(2), not for expireAfter(1)");
    expect(() => run(made(), "neverExpire delete").thenNeverExpires()).toThrow("asks for delete()");
  });

  test("is renewed by a write, and not by a read", () => {
    expect(made({ expireAfter: 1 }).advance(60).expired, "there is nothing").toBe(false);
    const entity = made({ expireAfter: 10 });
    for (const word of ["a", "b"]) run(entity, word).and().advance(9);
    expect([textOf(entity).at(-1), entity.expired, entity.expiresAtMs]).toEqual(["b", false, 19]);
    expect([entity.advance(1).expired, textOf(entity)]).toEqual([true, ""]);
    expect(entity.advance(60).expired, "it expires once").toBe(false);
  });

  test("keeps the time of a command in place of the type's until it ends", () => {
    const entity = made({ expireAfter: 1 });
    run(entity, "a expire:10").and().advance(5);
    expect(run(entity, "b").and().expiresAtMs).toBe(15);
    expect(run(entity.advance(5), "expire:10").and().expiresAtMs, "the call alone renews").toBe(20);
    run(entity, "neverExpire").and().advance(90);
    expect([entity.expired, entity.expiresAtMs]).toEqual([false, undefined]);
    run(entity, "delete");
    expect(run(entity, "c").and().expiresAtMs).toBe(101);
  });

  test("is renewed by a timer before its expiry, and loses those after it", () => {
    const entity = run(made(), "a expire:2000 timer:b").and().advance(3000);
    expect([entity.fired.length, entity.expired, entity.expiresAtMs]).toEqual([1, false, 4000]);
    run(entity, "expire:1000 timer:c").and().advance(60_000);
    expect([entity.fired, entity.expired]).toEqual([[], true]);
    expect(entity.advance(60_000).fired).toEqual([]);
  });

  test("has written what is given when the clock starts", () => {
    const entity = made({ expireAfter: 2 }).given(Text({ text: "a" })).at(50_000);
    expect([entity.advance(1).expired, entity.advance(1).expired]).toEqual([false, true]);
  });
});

test("events before a deletion are stored, and an update after it counts", () => {
  const stored = (text: string) => ({ typeName: Text.$type, data: Text.encode({ text }) });
  expect(handle("events", "a delete").events).toEqual([stored("a")]);
  expect(handle("value", "expire:1 a delete b")).toMatchObject({ stateChange: { val: stored("b") }, timers: [order("stead.Expire", 1n)] });
});

test.each([
  ["events", "delete a", "emits an event after it has deleted"],
  ["events", "erase a", "emits an event after it has erased"],
  ["value", "erase delete a", "updates the state after it has erased"],
  ["value", "expire:0.5", "expireAfter is 0.5 ms; it must be 1 ms to 100 years"],
  ["value", "expire:4e12", "to 100 years"],
  ["value", "timer:", "name is empty"],
  ["events", "cancel:", "name is empty"],
])("a command that contradicts itself or could be misread crashes: %s, '%s'", (kind, words, error) => {
  expect(() => handle(kind, words)).toThrow(error);
});

test.each(["delete", "erase", "expireAfter", "neverExpire"])("other kinds say why they have no ctx.%s", (method) => {
  for (const [context, instead] of [[ActionContext, "no entity"], [ReplicatedContext, "deleteForever"], [WorkflowContext, "retention"]]) {
    expect(context.prototype[method]).toThrow(new RegExp(`ctx.${method} is for event-sourced and value entities; .*${instead}`));
  }
});

test.each([
  ["value", {}, {}],
  ["value", { expireAfter: 1, purgeAfter: 0 }, { "expire-after-ms": "1", "purge-after-ms": "0" }],
  ["events", { expireAfter: 36_525 * 86_400_000 }, { "expire-after-ms": "3155760000000" }],
  ["events", { keepEvents: 5, purgeAfter: 1000.5 }, { "keep-events": "5", "purge-after-ms": "1000" }],
  ["events", { keepFor: 60_000 }, { "keep-for-ms": "60000" }],
  ["workflow", { retention: 2, purgeAfter: 3 }, { "expire-after-ms": "2", "purge-after-ms": "3" }],
])("settings have the names of the host: %s, %j", (kind, settings, expected) => {
  const found = declare[kind](settings).description.settings.map(({ name, value }) => [name, value]);
  expect(Object.fromEntries(found)).toEqual({ share: "64", ...expected });
});

test.each([
  ["value", { retention: 1 }, "test.Texts: the setting retention is for workflows"],
  ["value", { keepEvents: 1 }, "a value entity has history"],
  ["workflow", { expireAfter: 1 }, "a workflow has retention"],
  ["action", { purgeAfter: 1 }, "the setting purgeAfter is for"],
  ["replicated", { expireAfter: 1 }, "the setting expireAfter is for"],
  ["view", { keepFor: 1 }, "the setting keepFor is for"],
  ["value", { expireAfterMs: 1 }, "no setting expireAfterMs; write expireAfter"],
  ["events", { keepFor: 1, snapshot: undefined }, "keepFor needs snapshots; name their type"],
  ["events", { keepEvents: 0 }, "keepEvents is 0; it must be a whole number from 1 to 1000000000"],
  ["events", { keepEvents: 1e9 + 1 }, "it must be a whole number"],
  ["events", { keepEvents: 1.5 }, "it must be a whole number"],
  ["events", { keepEvents: 1, keepFor: 1 }, "choose one"],
  ["events", { keepFor: 0 }, "keepFor is 0 ms"],
  ["value", { expireAfter: "30m" }, 'expireAfter is "30m"; it must be a number of milliseconds'],
  ["value", { expireAfter: 5n }, "expireAfter is 5n; it must be a number"],
  ["value", { expireAfter: new Date(5) }, "expireAfter is a Date; it must be a number"],
  ["value", { purgeAfter: -1 }, "it must be 0 ms to 100 years"],
  ["value", { purgeAfter: NaN }, "it must be 0 ms to 100 years"],
  ["workflow", { retention: Infinity }, "retention is Infinity ms"],
])("a setting that the host would refuse or misread is named: %s, %o", (kind, settings, error) => {
  expect(() => declare[kind](settings)).toThrow(error);
});

test("trimming needs the methods for snapshots", () => {
  expect(() => declare.events({ keepEvents: 1 }, Events)).toThrow("keepEvents needs snapshots, but the class Made has no method snapshot and no restore");
});

test("a deletion has its reason, for consumers and for views", () => {
  expect(unpack({ ...pack(Deleted, {}), value: Uint8Array.of(8, 2) }, Text, Deleted).reason).toBe(Deleted_Reason.ERASED);
  const reasons = declare.view({ events: [Deleted], update: (_id, _row, { reason }) => ({ text: Deleted_Reason[reason] }) });
  expect([Deleted(), Deleted({ reason: 1 })].map((event) => foldView(reasons, "one", event).text)).toEqual(["DELETED", "EXPIRED"]);
});

test.each([["", State.COMPLETED], ["reject", State.FAILED]])("a workflow is deleted its retention time after its end: '%s'", async (text, end) => {
  const flow = workflowScenario(declare.workflow({ retention: 10_000 }).code, "one");
  await flow.send(Flows.do({ text }));
  await flow.advance(50_000);
  expect(flow.expired).toBe(false);
  await flow.advance(59_999);
  expect([flow.expired, flow.status.state]).toEqual([false, end]);
  await flow.advance(1);
  expect([flow.expired, flow.events]).toEqual([true, 0]);
  expect((await flow.send(Flows.do({ text }))).state).toBe(State.RUNNING);
});

test("the engine refuses an event after the end of its entity, and an end that comes late", () => {
  const add = `  add(ctx, { text }) {
    const [method, when] = text.split(" ");
    if (when) Promise.resolve().then(() => ctx[method](1));
    else if (method) ctx[method]();
    ctx.emit(Note({}));
    return {};
  }`;
  const bytes = build({ "src/index.js": entity(add, "  read(ctx) { ctx.delete(); return {}; }") }).component();
  const run = (component: Component, method: string, text = "") => component.handle(component.create("test.Notes", "ada"), method, Text.encode({ text }));
  const shared = new Component(bytes);
  expect([run(shared, "Read"), run(shared, "Add")], "other commands still emit").toEqual([{ reply: Text.encode({}) }, { reply: Text.encode({}) }]);
  for (const [text, error] of [
    ["delete", "emits an event after it has deleted"],
    ["erase", "emits an event after it has erased"],
    ...["delete", "erase", "expireAfter", "neverExpire"].map((method) => [`${method} late`, `call ctx.${method}(..) before the handler returns`]),
  ]) {
    expect(run(new Component(bytes), "Add", text), text).toEqual({ crashed: expect.stringContaining(error) });
  }
});
