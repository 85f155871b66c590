// A counter that makes the mistake that its command names.

import { action, Code, eventSourced, Rejection, replicated, value, view } from "@stead/sdk";
import { counter } from "@stead/sdk/replicated";
import { Added, Clocks, Counters, Diaries, Parts, Polls, Row, Rows, Tallies, Total } from "./gen/careless.js";

const common = [];
let calls = 0;

class Counter {
  n = 0;
  seen = common;
  #own = new Map();

  count(ctx, { mistake }) {
    if (mistake === "handler" || mistake === "rejection") this.n += 10;
    if (mistake === "rejection") throw new Rejection(Code.FailedPrecondition, "no");
    if (mistake === "private") this.#own.set("a", 1);
    if (mistake === "global") return { n: ++calls };
    if (mistake === "misspelt") return { total: this.n };
    ctx.emit(Added({ mistake }));
    if (mistake === "broadcast") ctx.connections(Counters.join).broadcast({ n: this.n });
    return () => ({ n: this.n });
  }

  joinOpened(ctx) {
    ctx.emit(Added({}));
    ctx.connections(Counters.join).send(ctx.connectionId, { n: this.n + 1 });
  }

  join(ctx) {
    ctx.emit(Added({}));
    ctx.connections(Counters.join).send(ctx.connectionId, { n: this.n });
  }

  joinClosed() {}

  apply({ mistake }) {
    this.n += 1;
    if (mistake === "large") this.weights = new Float64Array(1_000_000).fill(1 / 3);
    if (mistake === "chance") this.chance = Math.random();
    if (mistake === "leak") this.seen.push(1);
    globalThis.console.log(new Date(), Math.random());
  }

  snapshot() {
    return { n: this.n };
  }

  restore({ n }) {
    this.n = n;
  }
}

class Tally {
  n = 0;

  count(ctx) {
    ctx.emit(Added({}));
    return { n: this.n };
  }

  year() {
    return { n: new Date().getFullYear() };
  }

  apply() {
    this.n += 1;
  }

  snapshot() {
    return { count: this.n };
  }

  restore() {}
}

class Part {
  calls = 0;
  token = Math.random();

  count(ctx, { mistake }) {
    if (mistake === "copy") return { n: (ctx.state.n += 1) + ctx.state.n };
    if (mistake === "stale") {
      const old = ctx.state;
      ctx.update({ n: old.n + 1 });
      return old;
    }
    if (mistake) this.calls += 1;
    if (mistake === "rejection") throw new Rejection(Code.FailedPrecondition, "no");
    ctx.update({ n: (ctx.state?.n ?? 0) + 1 });
    return { n: ctx.state.n + this.calls };
  }
}

function refuseDate() {
  throw new Error("the page has no date");
}

class Diary {
  #pages = new Map();
  loose = [];

  count(ctx, { mistake }) {
    ctx.emit(Added({ mistake }));
    return {};
  }

  apply({ mistake }) {
    this.#pages.set(this.#pages.size, mistake);
    if (mistake === "undated") this.loose.push(Object.assign(new Date(0), { toISOString: refuseDate }));
  }
}

class Poll {
  votes = counter();

  count(ctx, { mistake }) {
    return { n: Number(this.votes.add(mistake ? ++calls : 1)) };
  }
}

class Clock {
  async wait(ctx, { n }) {
    const began = Date.now();
    if (n === 0) JSON.stringify(ctx.sleep(1));
    await ctx.sleep(n);
    return { n: Date.now() - began };
  }
}

export default [
  eventSourced(Counter, { service: Counters, journal: "counter", events: [Added], snapshot: Total, snapshotEvery: 2 }),
  eventSourced(Tally, { service: Tallies, journal: "tally", events: [Added], snapshot: Total, snapshotEvery: 2 }),
  eventSourced(Diary, { service: Diaries, journal: "diary", events: [Added] }),
  value(Part, { service: Parts, journal: "part", state: Total }),
  replicated(Poll, { service: Polls, journal: "poll" }),
  view({ service: Rows, journal: "counter", events: [Added], row: Row, update: (id) => ({ id, chance: Math.random() }) }),
  action(Clock, { service: Clocks }),
];
