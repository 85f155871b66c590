// What the test kit finds when a state is not the fold of its events, and its clock.

import { expect, test, vi } from "vitest";
import { action, type ActionContext, Code, type Context, eventSourced, type Method, Rejection, replicated, value, type ValueContext, view } from "../src/index.js";
import type { ValueEntity } from "../src/instance/value.js";
import { picture } from "../src/picture.js";
import { jsonOutcome } from "../src/picture-json.js";
import { message } from "../src/protobuf/codec.js";
import { service } from "../src/protobuf/service.js";
import { actionScenario, foldView, replicatedScenario, scenario, valueScenario } from "../src/testing/index.js";

type Count = { n: number };
const Count = message<Count, "test.Count">("test.Count", () => [[1, "n", "double"]]);
const Counters = service<{ $type: string; add: Method<Count, Count> }>("test.Counters", { add: ["Add", Count, Count] });

function counter(applied: (event: Count) => unknown, handled?: (seen: unknown[], ctx: Context) => void, common?: unknown[]) {
  class Counter {
    seen = common ?? [];
    own = Math.random();

    add(ctx: Context, request: Count) {
      ctx.emit(Count(request));
      handled?.(this.seen, ctx);
      return {};
    }

    apply(event: Count) {
      this.seen.push(applied(event));
    }
  }
  eventSourced(Counter, { service: Counters, journal: "counter", events: [Count] });
  return scenario(Counter, "one");
}

test("a handler that changes the state is found, and the field named", () => {
  expect(() => counter(({ n }) => n, (seen) => seen.push(5)).when("add")).toThrow("after add, seen[0] is 5, but the events give 0");
});

test("the fields of an entity are shown as JSON", () => {
  class Shelf {
    #count = 5n;
    books = [];
    byId = new Map([[7, { since: new Date(0), tags: new Set(["a"]), note: undefined }]]);
    others = [2n ** 60n, NaN, Uint8Array.of(1), "\ud800", new Map([[{ x: 1 }, 2]]), this];
    large = "x".repeat(200_000);
    counted = () => this.#count;
  }
  expect(JSON.parse(new TextDecoder().decode(jsonOutcome(new Shelf()).answer.val))).toEqual({
    "#count": 5,
    books: [],
    byId: { 7: { since: "1970-01-01T00:00:00.000Z", tags: ["a"], note: null } },
    others: [String(2n ** 60n), "NaN", [1], "\ufffd", [[{ x: 1 }, 2]], ".."],
    large: "(too large to show)",
  });
});

test("a field that entities share is named", () => {
  expect(() => counter(({ n }) => n, undefined, []).when("add")).toThrow("seen[0] is shared with other entities");
});

test.each([() => Math.random(), () => crypto.randomUUID()])(
  "a state by chance is found, and a line in the log is fine",
  (source) => {
    expect(() => counter(source).when("add")).toThrow("seen[0] is");
    const log = vi.spyOn(console, "log").mockImplementation(() => {});
    counter(() => console.log(source())).when("add");
    expect(log).toHaveBeenCalledOnce();
    log.mockRestore();
  },
);

test("a field of a value entity is not stored", () => {
  class Part {
    calls = 0;
    add() {
      return { n: ++this.calls };
    }
  }
  value(Part, { service: Counters, journal: "part", state: Count });
  expect(() => valueScenario(Part, "one").when("add")).toThrow("add has changed calls");
});

test("a private field that a handler changes is named", () => {
  class Hidden {
    #lines = [{ n: 1n }];
    #total = NaN;
    add(_: Context, { n }: Count) {
      if (n) this.#first().n++;
      return { n: this.#total };
    }
    #first() {
      return this.#lines[0]!;
    }
    apply() {}
  }
  eventSourced(Hidden, { service: Counters, journal: "hidden", events: [Count] });
  expect(() => scenario(Hidden, "one").when("add").and().when("add", { n: 1 })).toThrow("#lines[0].n is 2, but the events give 1");

  class Poll {
    #calls = 0;
    add() {
      return { n: ++this.#calls };
    }
  }
  replicated(Poll, { service: Counters, journal: "poll" });
  expect(() => replicatedScenario(Poll, "one").when("add")).toThrow("add has changed #calls, which is not replicated");
});

test("a large field is left out of a picture, and the others are not", () => {
  const key = { id: 1 };
  const state = { weights: new Float64Array(1000), lines: Array(1e6).fill(0), text: "a".repeat(200), by: new Map([[key, new ArrayBuffer(2)]]) };
  const large = "too large to compare";
  expect(Object.fromEntries(picture(state, 100))).toEqual({ weights: large, lines: large, text: large, "by.keys()[0].id": "1", "by[#0]": "[0,0]" });
});

test("a change of one copy of a value's state is not lost by storing another", () => {
  class Part {
    add(ctx: ValueContext<Count>, { n }: Count) {
      ctx.state!.n += n;
      if (ctx.state!.n < 10 && n < 5) ctx.update({ ...ctx.state });
      return {};
    }
  }
  value(Part, { service: Counters, journal: "part", state: Count });
  const part = valueScenario(Part, "one").given({ n: 1 });
  part.when("add", { n: 0 }).thenUpdated({ n: 1 });
  expect(() => part.when("add", { n: 1 })).toThrow("n was changed in another copy");
  expect(() => part.when("add", { n: 5 })).toThrow("add has changed ctx.state.n, which is not stored");
});

test("a copy of a value's state may be changed for the response", () => {
  type List = { all: number[] };
  const List = message<List, "test.List">("test.List", () => [[1, "all", "int32", "packed"]]);
  class Part {
    add(ctx: ValueContext<List>) {
      const greatest = ctx.state!.all.sort().pop()!;
      const own = ctx.state!;
      own.all.push(greatest + 1);
      return { n: own.all.at(-1)! };
    }
  }
  value(Part, { service: Counters, journal: "part", state: List });
  valueScenario(Part, "one").given({ all: [3, 1, 2] }).when("add").thenReply({ n: 4 });
});

test("a field that a snapshot leaves out is named", () => {
  class Bike {
    km = 0;
    rides = 0;
    add(ctx: Context, request: Count) {
      ctx.emit(Count(request));
      return {};
    }
    apply({ n }: Count) {
      this.km += n;
      this.rides++;
    }
    snapshot() {
      return { n: this.km };
    }
    restore({ n }: Count) {
      this.km = n;
    }
  }
  eventSourced(Bike, { service: Counters, journal: "bike", events: [Count], snapshot: Count });
  expect(() => scenario(Bike, "one").when("add", { n: 2 })).toThrow("rides is 1, and is lost in a snapshot");
});

test("a row that is changed and not returned is named", () => {
  const update = (_: string, row: Count | undefined, { n }: Count) => (row ? void (row.n += n) : { n });
  const table = view({ service: Counters, journal: "counter", events: [Count], row: Count, update });
  expect(foldView(table, "one", Count({ n: 1 }), Count({ n: 0 }))).toEqual({ n: 1 });
  expect(() => foldView(table, "one", Count({ n: 1 }), Count({ n: 2 }))).toThrow("update has changed n and returned nothing");
});

test("what the constructor of a value entity has drawn outlasts a rejection", () => {
  class Part {
    token = Math.random();
    add(): Count {
      throw new Rejection(Code.Aborted, "no");
    }
  }
  const { create } = value(Part, { service: Counters, journal: "part", state: Count });
  const [one, other] = ["one", "other"].map((id) => create!(id) as ValueEntity);
  const { token } = one!.handlers;
  expect(() => one!.handle({ method: "Add", payload: new Uint8Array(), metadata: [], id: "", nowMs: 0n, seed: 0n })).toThrow("no");
  expect([one!.handlers.token === token, other!.handlers.token === token]).toEqual([true, false]);
});

test("a row by chance is found", () => {
  const table = view({ service: Counters, journal: "counter", events: [Count], row: Count, update: () => ({ n: Math.random() }) });
  expect(() => foldView(table, "one", Count({}))).toThrow("another n");
});

test("apply and update see the time of the event", () => {
  const times = counter(() => Date.now());
  times.when("add").and().at(30).given(Count({})).at(400).when("add");
  expect(times.state.seen).toEqual([0, 30, 400]);
  const update = () => ({ n: new Date().getUTCFullYear() });
  const table = view({ service: Counters, journal: "counter", events: [Count], row: Count, update });
  expect(foldView(table, "one", Count({})).n).toBe(1970);
});

test("advance fires the timers that become due", () => {
  const ticking = counter(
    ({ n }) => n,
    (_, ctx) => {
      if (!ctx.firedTimer) ctx.timer("tick", { every: 1000 }, Counters.add({ n: 2 }));
      else if (Date.now() === 3000) ctx.cancelTimer("tick");
    },
  );
  expect(ticking.when("add").and().advance(999).fired).toEqual([]);
  ticking.advance(10_000).fired[0]!.thenEvents(Count({ n: 2 }));
  expect(ticking.state.seen).toEqual([0, 2, 2, 2]);
});

test("a sleep moves the clock of an action", async () => {
  class Poller {
    async add(ctx: ActionContext) {
      const end = Date.now() + 60_000;
      while (Date.now() < end) await ctx.sleep(20_000);
      return { n: +ctx.now };
    }
  }
  action(Poller, { service: Counters });
  (await actionScenario(Poller).at(5).when("add")).thenReply({ n: 60_005 });
});
