// What a command led to, and the checks of it. They throw the errors of node:assert, which test runners show with a comparison.

import { deepStrictEqual, fail, ok } from "node:assert";
import { type Call, targetOf } from "../call.js";
import type { Answer, Effect, StateChange, Target, TimerChange } from "../contract.js";
import { ERASE, expireOrder, NEVER_EXPIRE } from "../lifetime.js";
import type { Method } from "../protobuf/types.js";
import type { Code, Rejection } from "../rejection.js";
import { type ExpectedTimer, timerOf } from "./expected.js";
import type { FakeHost } from "./fakes.js";
import { orderAmong } from "./schedule.js";

export interface Happened {
  method: Method;
  result: Answer | Rejection;
  effects: readonly Effect[];
  timers: readonly TimerChange[];
  together?: readonly Target[];
  nowMs: number;
  host: Pick<FakeHost, "headers" | "trailers">;
}

/** The outcome of a command. `S` is the scenario. */
export class Outcome<S> {
  constructor(
    protected readonly scenario: S,
    protected readonly happened: Happened,
  ) {}

  /** The same entity or action, for the next command. */
  and(): S {
    return this.scenario;
  }

  protected accepted(): Answer {
    const { result } = this.happened;
    return "tag" in result ? result : fail(`the command was rejected: ${result.message}`);
  }

  /** The reply, for further checks. */
  get reply(): any {
    const answer = this.accepted();
    const { response } = this.happened.method;
    if (answer.tag === "forward") fail(`the command was forwarded to ${answer.val.service}/${answer.val.method}`);
    if (answer.tag === "none") fail("the command was answered with nothing");
    return response.decode(answer.val);
  }

  /** Why the command was rejected, for further checks; undefined if it was not. */
  get rejection(): Rejection | undefined {
    const { result } = this.happened;
    return "tag" in result ? undefined : result;
  }

  /** Fields with their default may be left out. */
  thenReply(reply: object): this {
    const { response } = this.happened.method;
    deepStrictEqual(this.reply, response.decode(response.encode(reply)), "the command got another reply");
    return this;
  }

  /** The command is forwarded. */
  thenForward(call: Call<any>): this {
    deepStrictEqual(this.accepted(), { tag: "forward", val: targetOf(call) });
    return this;
  }

  /** The command adds these effects, in this order, and no others: `thenEffects(effect(call), effectSync(call))`. */
  thenEffects(...effects: Effect[]): this {
    deepStrictEqual([...this.happened.effects], effects, "the command asked for other effects");
    return this;
  }

  /** The command sets and cancels these timers, in this order, and no others. */
  thenTimers(...timers: ExpectedTimer[]): this {
    const found = this.happened.timers.filter(({ name }) => name !== "").map((change) => timerOf(change, this.happened.nowMs));
    deepStrictEqual(found, timers, "the command changed other timers");
    return this;
  }

  /** The answer has this header, perhaps among others. */
  thenHeader(name: string, value: string): this {
    has(this.happened.host.headers, name.toLowerCase(), value);
    return this;
  }

  /** The answer has this trailer, perhaps among others. */
  thenTrailer(name: string, value: string): this {
    has(this.happened.host.trailers, name.toLowerCase(), value);
    return this;
  }

  thenRejected(code: Code): this {
    const { result, together } = this.happened;
    if ("tag" in result) fail(`the command was accepted${together?.length ? "; its calls in together run only in the scenarios of withParticipants" : ""}`);
    deepStrictEqual(result.code, code, `the command was rejected with: ${result.message}`);
    return this;
  }
}

/** The outcome of a command of an event-sourced or value entity. */
export class EntityOutcome<S> extends Outcome<S> {
  constructor(
    scenario: S,
    happened: Happened,
    protected readonly change: StateChange,
  ) {
    super(scenario, happened);
  }

  /** The command is accepted with these calls of `ctx.together`, in this order, and no others. */
  thenTogether(...calls: Call<any>[]): this {
    this.accepted();
    deepStrictEqual(this.happened.together, calls.map(targetOf), "the command named other calls in together");
    return this;
  }

  /** The command deletes the entity, and does not erase it. */
  thenDeleted(): this {
    return this.ends("delete()");
  }

  /** The command erases the entity. */
  thenErased(): this {
    return this.ends("erase()");
  }

  /** The command calls `ctx.expireAfter` with this time. */
  thenExpiresAfter(milliseconds: number): this {
    return this.ends(expiry(expireOrder(milliseconds)));
  }

  /** The command calls `ctx.neverExpire`. */
  thenNeverExpires(): this {
    return this.ends(expiry(NEVER_EXPIRE));
  }

  private ends(expected: string): this {
    this.accepted();
    const order = orderAmong(this.happened.timers);
    const found = order === ERASE ? "erase()" : this.change.tag === "delete" ? "delete()" : order ? expiry(order) : "nothing";
    ok(found === expected, `for the end of its entity the command asks for ${found}, not for ${expected}`);
    return this;
  }
}

function expiry({ timer }: TimerChange): string {
  return timer ? `expireAfter(${timer.due.val})` : "neverExpire()";
}

function has(entries: readonly [string, string][], name: string, value: string): void {
  ok(entries.some((entry) => entry[0] === name && entry[1] === value), `the answer has no ${name}: ${value} among ${JSON.stringify(entries)}`);
}
