// A counter that makes the mistake that its command names.

import { action, Code, eventSourced, Rejection, view } from "@stead/sdk";
import { Added, Clocks, Counters, Row, Rows, Total } from "./gen/careless.js";

const common = [];
let calls = 0;

class Counter {
  n = 0;
  seen = common;

  count(ctx, { mistake }) {
    if (mistake === "handler" || mistake === "rejection") this.n += 10;
    if (mistake === "rejection") throw new Rejection(Code.FailedPrecondition, "no");
    if (mistake === "global") return { n: ++calls };
    ctx.emit(Added({ mistake }));
    return () => ({ n: this.n });
  }

  apply({ mistake }) {
    this.n += 1;
    if (mistake === "clock") this.year = new Date().getFullYear();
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

class Clock {
  async wait(ctx, { n }) {
    const began = Date.now();
    await ctx.sleep(n);
    return { n: Date.now() - began };
  }
}

export default [
  eventSourced(Counter, { service: Counters, journal: "counter", events: [Added], snapshot: Total, snapshotEvery: 2 }),
  view({ service: Rows, journal: "counter", events: [Added], row: Row, update: (id) => ({ id, chance: Math.random() }) }),
  action(Clock, { service: Clocks }),
];
