// A workflow in memory: commands in, events out.

import { TIMER } from "../call.js";
import { type Command, type Message, NO_BYTES, NONE, type Outcome } from "../contract.js";
import type { Entity } from "../instance/entity.js";
import { Empty } from "../protobuf/google.js";
import { methodsOf } from "../protobuf/service.js";
import type { MessageType, Method, Service } from "../protobuf/types.js";
import { Code, decodeRequest, Rejection } from "../rejection.js";
import { reportSlip } from "../slips/report.js";
import { checkReturned } from "../slips/returned.js";
import { acted, givenUp, resulted, RESUME, RETRY, SKIP } from "./attempts.js";
import { Engine, PART_BYTES_MAX, type Program } from "./engine.js";
import {
  Act, Cancelled, Continued, End, type HistoryEvent, Markers, type Signal, Signalled, SignalsCarried, Started, State, Status, StepResult,
  Terminated, TimerFired,
} from "./messages.js";
import { AT_ONCE_MAX, decoded, encoded, isPaused, scheduled } from "./run.js";

/** The method under which the host sends the results of steps. */
export const RESULT = "stead.Result";
/** The methods with which the host ends a workflow for an operator. */
const CANCEL = "stead.Cancel";
const TERMINATE = "stead.Terminate";
/** The method with which the host asks for the markers. */
const MARKERS = "stead.Markers";
/** The rules of new workflows, as `Started` explains them. */
const RULES = 2;

/** The most signals that are kept until the code waits for them. */
const SIGNALS_KEPT_MAX = 1_000;
/** Their bytes, once it continues as a new run. One command can store so many. */
const SIGNALS_KEPT_BYTES_MAX = 4_000_000;
/** A command that has stored so many bytes leaves further steps to be given up by the next. */
const GIVEN_UP_BYTES_MAX = 4 << 20;

export interface WorkflowType {
  service: string;
  make: new () => any;
  methods: ReadonlyMap<string, Method>;
  result: MessageType;
}

/** The methods by their names in the .proto. The one that starts the workflow is the first. */
export function workflowMethods(service: Service): Map<string, Method> {
  const methods = methodsOf(service).sort((a, b) => Number(b.role === "start") - Number(a.role === "start"));
  if (methods[0]?.role !== "start") {
    throw new TypeError(`${service.$type} is no workflow: none of its methods has the option (stead.workflow_role)`);
  }
  return new Map(methods.map((method) => [method.method, method]));
}

export class WorkflowEntity implements Entity {
  private readonly program: Program;
  private engine: Engine;

  constructor(
    private readonly type: WorkflowType,
    private readonly id: string,
  ) {
    const { service, make, result } = type;
    const start = [...type.methods.values()][0]!;
    this.program = { service, make, result, input: start.request, timerMethod: start.method };
    this.engine = new Engine(this.program, id);
  }

  status(): Status {
    return this.engine.current();
  }

  markers(): Markers {
    return this.engine.markers();
  }

  restore({ typeName, data }: Message): void {
    if (typeName !== Status.$type) throw "a workflow has no snapshots";
    this.engine.restoreEnded(Status.decode(data));
  }

  *apply(events: readonly Message[]): Generator<void, void> {
    for (const event of events) yield* this.engineFor(event.typeName).replayed(decoded(event), event.data.length);
  }

  *handle(command: Command): Generator<void, Outcome> {
    try {
      this.engine.confirmed();
    } catch (fault) {
      throw new Rejection(Code.Internal, String(fault));
    }
    const isTimer = command.metadata.some((entry) => entry.name === TIMER);
    const method = this.type.methods.get(command.method);
    if (command.method === MARKERS || (method?.role === "query" && !isTimer)) {
      const val = method ? this.query(method, command.payload) : Markers.encode(this.markers());
      return { answer: { tag: "reply", val }, effects: [], events: [], stateChange: NONE, timers: [] };
    }
    const happening = this.happens(command, method);
    // From here on the command cannot be rejected.
    const events: Message[] = [];
    for (const event of happening) yield* this.record(event, command.nowMs, events);
    if (this.engine.state === State.COMPENSATING) yield* this.giveUpSteps(command.nowMs, events);
    const [effects, timers] = [this.engine.run.effects.splice(0), this.engine.run.takeTimers()];
    const answersStatus = !isTimer && method?.response.$type === Status.$type;
    const val = answersStatus ? Status.encode(this.status()) : NO_BYTES;
    return { answer: { tag: "reply", val }, effects, events, stateChange: NONE, timers };
  }

  snapshot(): null {
    return null;
  }

  /** Each run has an engine of its own. */
  private engineFor(eventType: string): Engine {
    if (eventType === Continued.$type) {
      const carried = this.engine.run.kept.splice(0).slice(0, this.engine.carried);
      this.engine = new Engine(this.program, this.id);
      this.engine.run.kept = carried;
    }
    return this.engine;
  }

  /** Applies a new event, and adds it to `stored` with those that follow from it. */
  private *record(event: HistoryEvent, nowMs: bigint, stored: Message[]): Generator<void, void> {
    const engine = this.engineFor(event.$type);
    engine.run.commandMs = nowMs;
    stored.push(...(yield* engine.happened(event)));
  }

  /** Ends the steps whose next attempt must not begin, so that nothing waits for their backoff. */
  private *giveUpSteps(nowMs: bigint, stored: Message[]): Generator<void, void> {
    let bytes = stored.reduce((sum, { data }) => sum + data.length, 0);
    for (const step of this.engine.run.steps.values()) {
      const event = givenUp(this.engine, step, nowMs);
      if (!event) continue;
      bytes += encoded(event).message.data.length;
      if (stored.length >= AT_ONCE_MAX || bytes > GIVEN_UP_BYTES_MAX) return this.engine.run.setTimer("retry", step.number, 0n);
      yield* this.record(event, nowMs, stored);
    }
  }

  private query({ handler, request, response }: Method, payload: Uint8Array): Uint8Array {
    if (this.engine.state === State.STATE_UNSPECIFIED) throw this.absent();
    const status = this.status();
    const message = decodeRequest(request, payload);
    if (response.$type === Status.$type) return Status.encode(status);
    const result = status.result && this.type.result.decode(status.result.value);
    const code = new this.type.make();
    refuseChangedFields(code, this.engine.code ?? {});
    const reply = code[handler]({ status, result }, message);
    if (reportSlip) checkReturned(handler, reply);
    return response.encode(reply);
  }

  /** The events that record a command. */
  private happens(command: Command, method: Method | undefined): HistoryEvent[] {
    const { payload, nowMs: atMs, seed } = command;
    switch (command.method) {
      case CANCEL:
        return this.cancelled(decodeRequest(End, payload).reason, atMs);
      case TERMINATE: {
        const message = decodeRequest(End, payload).reason;
        this.notOver();
        return [Terminated({ message, atMs })];
      }
      case RESULT:
        return resulted(this.engine, decodeRequest(StepResult, payload), atMs, seed);
      case RETRY:
      case SKIP:
      case RESUME:
        this.notOver();
        return acted(this.engine, command.method, decodeRequest(Act, payload), atMs);
    }
    const timer = command.metadata.find((entry) => entry.name === TIMER);
    if (timer) return this.fired(timer.value, atMs, seed);
    if (!method) throw new Rejection(Code.Unimplemented, `${this.type.service} has no method ${command.method}`);
    if (method.role === "cancel") return this.cancelled(`cancelled by ${method.method}`, atMs);
    if (method.role === "start") {
      if (this.engine.state !== State.STATE_UNSPECIFIED) return [];
      checkRequest(method.request, payload);
      return [Started({ input: payload, atMs, seed, rules: RULES })];
    }
    checkRequest(method.request, payload);
    this.notOver();
    if (this.engine.state === State.COMPENSATING) throw this.over();
    const run = this.engine.run;
    const continues = run.number > 0 || run.nextInput !== undefined;
    const isFull = run.kept.length >= SIGNALS_KEPT_MAX || (continues && run.keptBytes() + payload.length > SIGNALS_KEPT_BYTES_MAX);
    if (isFull && run.waitsFor(method.method).length === 0) {
      const text = `${run.kept.length} signals wait for the workflow ${this.id}; the limit is ${SIGNALS_KEPT_MAX}, with ${SIGNALS_KEPT_BYTES_MAX} bytes for a new run`;
      // With a delay, an effect that brings the signal is retried.
      throw new Rejection(Code.ResourceExhausted, text).withRetryAfter(1_000);
    }
    return [Signalled({ name: method.method, payload, atMs })];
  }

  /** None if it is being undone already. */
  private cancelled(message: string, atMs: bigint): HistoryEvent[] {
    this.notOver();
    if (this.engine.state !== State.RUNNING) return [];
    if (this.engine.run.isCommitted && !this.engine.isContinuing()) {
      throw new Rejection(Code.FailedPrecondition, `the workflow ${this.id} has passed its point of no return, so it can only be terminated`);
    }
    return [Cancelled({ message, atMs })];
  }

  private notOver(): void {
    if (this.engine.state === State.STATE_UNSPECIFIED) throw this.absent();
    if (this.engine.state === State.COMPLETED || this.engine.state === State.FAILED) throw this.over();
  }

  private over(): Rejection {
    return new Rejection(Code.FailedPrecondition, `the workflow ${this.id} is over`);
  }

  private absent(): Rejection {
    return new Rejection(Code.NotFound, `the workflow ${this.id} has not been started, or was deleted or erased`);
  }

  /** The events that begin the next run. If its signals are too large for one command, only the oldest of those. */
  private nextRun(atMs: bigint, seed: bigint): HistoryEvent[] {
    const { kept, number, nextInput } = this.engine.run;
    const parts: Signal[][] = [];
    let bytes = Infinity;
    const left = kept.slice(this.engine.carried);
    for (const signal of left) {
      const size = signal.name.length + signal.payload.length;
      bytes += size;
      if (bytes > PART_BYTES_MAX) {
        parts.push([]);
        bytes = size;
      }
      parts.at(-1)!.push(signal);
    }
    if (left.reduce((sum, { payload }) => sum + payload.length, 0) > SIGNALS_KEPT_BYTES_MAX) {
      this.engine.run.setTimer("continue", 0, 0n);
      return [SignalsCarried({ signals: parts[0]! })];
    }
    const carried = parts.map((signals) => SignalsCarried({ signals }));
    return [Continued({ run: number + 1 }), ...carried, Started({ input: nextInput!, atMs, seed, rules: RULES })];
  }

  /** The events for a timer that fired; none if nothing waits for it any more. */
  private fired(timer: string, atMs: bigint, seed: bigint): HistoryEvent[] {
    const run = this.engine.run;
    const [kind, digits] = run.ifOfThisRun(timer).split("-");
    const number = Number(digits);
    if (kind === "continue") return this.engine.isContinuing() ? this.nextRun(atMs, seed) : [];
    if (kind === "due") return run.pauses.get(number)?.dueMs === undefined ? [] : [TimerFired({ step: number, atMs })];
    const step = run.step(number);
    if (kind !== "retry" || !step?.pausing) return [];
    const ended = givenUp(this.engine, step, atMs);
    return ended ? [ended] : isPaused(step) ? [] : [scheduled(step, step.attempt + 1)];
  }
}

/** A query gets a new object, because a workflow that has ended has no other. So it must not read what `run` has changed. */
function refuseChangedFields(fresh: Record<string, unknown>, running: object): void {
  const summary = (value: unknown) => {
    if (value instanceof Map || value instanceof Set) return value.size;
    if (typeof value === "function" || typeof value === "symbol") return typeof value;
    if (typeof value !== "object" || value === null) return value;
    return Object.values(value).map((inner) => (Object(inner) === inner || typeof inner === "symbol" ? "" : String(inner))).join("\0") + Object.keys(value).length;
  };
  for (const [name, value] of Object.entries(running)) {
    if (Object.is(summary(value), summary(fresh[name]))) continue;
    const get = () => {
      throw new Rejection(Code.Internal, `a query reads the field "${name}", which \`run\` has changed; it can use only the status and the result`);
    };
    const set = (value: unknown) => void Object.defineProperty(fresh, name, { value, writable: true });
    Reflect.defineProperty(fresh, name, { get, set, configurable: true });
  }
}

/** Rejects a request that cannot be read or does not fit into an event. */
function checkRequest(type: MessageType, payload: Uint8Array): void {
  if (type !== Empty) decodeRequest(type, payload);
  if (payload.length <= PART_BYTES_MAX) return;
  const text = `the request has ${payload.length} bytes, and a workflow takes at most ${PART_BYTES_MAX}; send a reference to the rest`;
  throw new Rejection(Code.InvalidArgument, text);
}
