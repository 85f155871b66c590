// Entities under test.

import { deepStrictEqual, fail } from "node:assert";
import { Ambient, seedOf, within } from "../ambient.js";
import { CLAIM, PLANNED_MS, STREAM_TURN, TIMER } from "../call.js";
import { CONNECTION, streamsBothWays } from "../connections.js";
import { type Command, type Message, NONE, type Outcome as Handled, type StateChange } from "../contract.js";
import { type Registered, registeredFor } from "../functions.js";
import type { Entity } from "../instance/entity.js";
import type { EventSourcedEntity } from "../instance/event-sourced.js";
import type { ValueEntity } from "../instance/value.js";
import { picture as fields } from "../picture.js";
import { methodsOf } from "../protobuf/service.js";
import type { Init, MessageType, Method, Typed } from "../protobuf/types.js";
import { Rejection } from "../rejection.js";
import { type MayBeRejected, TestConnection } from "./connections.js";
import { elsewhere, mustAgree, ONLY_APPLY, otherTimes } from "./determinism.js";
import { storedAt, withEventTimes } from "./event-time.js";
import { FakeHost, Invocation } from "./fakes.js";
import { EntityOutcome, type Happened } from "./outcome.js";
import { methodOf as calledBy } from "./calendar.js";
import { Schedule } from "./schedule.js";
import { type Participant, runTogether, type Turn } from "./together.js";

export type Class = new () => any;
/** The names of the methods that handle commands. */
export type Handler<C extends Class> = {
  [K in keyof InstanceType<C>]: InstanceType<C>[K] extends (...values: any[]) => any ? K : never;
}[keyof InstanceType<C>] &
  string;
export type Request<C extends Class, K extends Handler<C>> = Parameters<InstanceType<C>[K]> extends [any, infer I, ...any[]] ? Init<I> : object;

/** The function that a class was registered for, and which has this method. */
export function find(code: Class | object, kind: string, handler?: string): [Registered, Method | undefined] {
  const registered = registeredFor(code);
  for (const entry of registered) {
    if (entry.description.kind !== kind) continue;
    const method = methodsOf(entry.service).find((method) => method.handler === handler);
    if (method || handler === undefined) return [entry, method];
  }
  const name = "name" in code ? code.name : "the code";
  if (registered.length === 0) throw new Error(`${name} is not registered: import the file that has \`export default\``);
  throw new Error(`no service of ${name} has a method ${handler}, or it is of another kind than the scenario`);
}

export abstract class EntityScenario<C extends Class> {
  protected readonly invocation = new Invocation();
  protected readonly host = new FakeHost();

  constructor(
    protected readonly code: C,
    protected readonly id: string,
  ) {}

  /** The time of the next commands, in milliseconds since 1970; the default is 0. */
  at(nowMs: number): this {
    Object.assign(this.invocation, { nowMs, hasTime: true });
    return this;
  }

  /** The seed for the random numbers of the next commands; the default is 0. */
  withSeed(seed: bigint): this {
    this.invocation.seed = seed;
    return this;
  }

  /** Gives the next commands a setting. */
  withSetting(name: string, value: string): this {
    this.invocation.settings.set(name, value);
    return this;
  }

  /** The metadata of the next commands; the default is none. */
  withMetadata(metadata: Record<string, string>): this {
    this.invocation.metadata = metadata;
    return this;
  }

  protected run(entity: Pick<Entity, "handle">, method: Method, request: object): Turn {
    const { invocation, host } = this;
    [host.headers, host.trailers, host.together] = [[], [], []];
    const command: Command = invocation.command(method.method, method.request.encode(request));
    const common = { method, nowMs: invocation.nowMs, host: { headers: host.headers, trailers: host.trailers } };
    const undoConnections = host.connections.beginCommand();
    try {
      // The entity uses the same object for each outcome.
      const clock = invocation.hasTime ? { nowMs: invocation.nowMs } : undefined;
      const handled = { ...(within(clock, () => host.during(() => entity.handle(command))) as Handled) };
      const { answer, effects, timers } = handled;
      if (answer.tag === "reply") host.connections.reply(answer.val);
      return { happened: { ...common, result: answer, effects, timers, together: host.together }, handled };
    } catch (error) {
      undoConnections();
      if (!(error instanceof Rejection)) throw error;
      return { happened: { ...common, result: error, effects: [], timers: [] } };
    } finally {
      command.hasEnded = true;
    }
  }
}

/** An entity that can have timers, and that can end. `O` is the outcome of a command. */
export abstract class TimedScenario<C extends Class, O extends MayBeRejected> extends EntityScenario<C> {
  /** The outcomes of the timers that the last `advance` has fired. */
  fired: O[] = [];
  /** Whether the entity has expired during the last `advance`. */
  expired = false;
  protected readonly schedule = new Schedule();
  /** That of the last command: a class may serve several services, with different settings. */
  private served: Registered | undefined;
  private readonly participants: Participant[] = [];
  protected abstract readonly kind: string;

  abstract when<K extends Handler<C>>(handler: K, request?: Request<C, K>): O;

  /** Opens a connection, as the caller with these claims: `connect("join", { room: "tea" }, { sub: "ada" })`. */
  connect<K extends Handler<C>>(handler: K, opening: Request<C, K> = {} as Request<C, K>, claims: Record<string, string> = {}): TestConnection<Request<C, K>, O> {
    const method = find(this.code, this.kind, handler)[1]!;
    if (!streamsBothWays(method)) throw new TypeError(`${handler} is no connection, whose request and response are streams; run it with \`when\``);
    const ofOpening = { ...this.invocation.metadata };
    for (const [name, value] of Object.entries(claims)) ofOpening[CLAIM + name] = value;
    const ofLaterTurns = Object.fromEntries(Object.entries(ofOpening).filter(([name]) => name.startsWith(CLAIM)));
    return new TestConnection(this.host.connections, method, opening as object, (id, turn, request) => {
      const { metadata } = this.invocation;
      this.withMetadata({ ...(turn === "opened" ? ofOpening : ofLaterTurns), [CONNECTION]: id, [STREAM_TURN]: turn });
      try {
        return this.when(handler, request as Request<C, K>);
      } finally {
        this.withMetadata(metadata);
      }
    });
  }

  /** Makes the entity a new one. */
  protected abstract forget(): void;

  /** Runs a command as if it named no calls in `together`. */
  protected abstract turn(registered: Registered, method: Method, request: object): Turn;

  /** Returns a function that restores the present events or state. */
  protected abstract saveState(): () => void;

  /**
   * Adds the scenarios of entities that run the calls of `ctx.together`. Once a scenario has a participant, every call within
   * the module needs one. Without any, the calls are not run, and count as accepted.
   */
  withParticipants(...scenarios: { asParticipants(): Participant[] }[]): this {
    this.participants.push(...scenarios.flatMap((each) => each.asParticipants()));
    return this;
  }

  /** Of the SDK: one for each service of the class. */
  asParticipants(): Participant[] {
    // This throws if the class is not registered for this kind.
    find(this.code, this.kind);
    return registeredFor(this.code).map((registered) => ({
      registered,
      id: this.id,
      save: () => this.save(),
      runCloses: () => this.host.connections.runCloses(),
      call: (method, target, nowMs) => {
        const { metadata } = this.invocation;
        const passed = target.metadata.filter(({ name }) => !name.startsWith("stead-"));
        if (nowMs !== this.invocation.nowMs) this.at(nowMs);
        this.withMetadata(Object.fromEntries(passed.map(({ name, value }) => [name, value])));
        try {
          const turn = this.turn(registered, method, method.request.decode(target.payload));
          this.host.connections.checkLimits();
          return turn;
        } finally {
          this.withMetadata(metadata);
        }
      },
    }));
  }

  private save(): () => void {
    const undos = [this.schedule.save(), this.saveState(), this.host.connections.save()];
    return () => undos.forEach((undo) => undo());
  }

  /** Runs a command, and then the closes of the connections that it has ended. */
  protected command(registered: Registered, method: Method, request: object): Turn {
    const { connections } = this.host;
    if (streamsBothWays(method) && !connections.current) throw new TypeError(`${method.handler} is a connection; open it with \`connect\``);
    const turn = this.atomically(registered, method, request);
    for (const owner of [connections, ...this.participants]) owner.runCloses();
    return turn;
  }

  /** Runs a command with its calls in `together`: all take effect, or none. */
  private atomically(registered: Registered, method: Method, request: object): Turn {
    this.schedule.dateGiven(this.invocation.nowMs);
    const undo = this.save();
    const turn = this.turn(registered, method, request);
    try {
      this.host.connections.checkLimits();
      if (turn.happened.together?.length) runTogether({ registered, id: this.id }, turn.happened, this.participants);
      return turn;
    } catch (error) {
      undo();
      if (!(error instanceof Rejection)) throw error;
      return { happened: { ...turn.happened, result: error, effects: [], timers: [], together: [], host: { headers: [], trailers: [] } } };
    }
  }

  /** When the entity expires unless it is written to before, in milliseconds since 1970; undefined if it does not. */
  get expiresAtMs(): number | undefined {
    const { description } = this.served ?? find(this.code, this.kind)[0];
    return this.schedule.expiryMs(description, this.invocation.nowMs);
  }

  /**
   * Lets milliseconds pass. Each timer that becomes due sends its command, at its time. An entity that is idle for long enough
   * expires, and its later timers end.
   */
  advance(milliseconds: number): this {
    const { invocation } = this;
    const { metadata } = invocation;
    const untilMs = invocation.nowMs + milliseconds;
    const methods = methodsOf(find(this.code, this.kind)[0].service);
    this.fired = [];
    this.schedule.dateGiven(invocation.nowMs);
    for (let due; (due = this.schedule.take(invocation.nowMs, Math.min(untilMs, this.expiresAtMs ?? Infinity))); ) {
      const { name, atMs, timer, plannedMs } = due;
      if (this.fired.length === FIRED_MAX) throw new Error(`the timer "${name}" still fires after ${FIRED_MAX} commands; advance by less`);
      const { handler, request } = methods.find(({ method }) => method === calledBy(timer))!;
      this.at(atMs).withMetadata({ [TIMER]: name, ...(plannedMs !== undefined && { [PLANNED_MS]: String(plannedMs) }) });
      this.fired.push(this.when(handler as Handler<C>, request.decode(timer.payload) as never));
    }
    const { expiresAtMs } = this;
    this.expired = expiresAtMs !== undefined && expiresAtMs <= untilMs;
    if (this.expired) {
      this.schedule.end();
      this.host.connections.endAll();
      this.forget();
    }
    return this.at(untilMs).withMetadata(metadata);
  }

  /** Does with the timers and the end of the entity what a host does. A rejected command has no outcome. */
  protected store(registered: Registered, handled: Handled | undefined): void {
    const { nowMs } = this.invocation;
    this.served = registered;
    this.schedule.dateGiven(nowMs);
    if (handled) this.schedule.store(handled, nowMs);
    if (handled?.stateChange.tag !== "delete") return;
    this.host.connections.endAll();
    this.forget();
  }

  /** As in a host, a constructor gets the same random numbers each time. Its clock differs. */
  protected created({ create }: Registered): Entity {
    const numbers = new Ambient(0, seedOf(this.id));
    return within({ nowMs: Date.now(), random: () => numbers.random() }, () => create!(this.id));
  }
}

const FIRED_MAX = 10_000;

const shared = (field: string) => `${field} is shared with other entities, and has changed: give each entity its own`;

/** An event-sourced entity before its first event. */
export function scenario<C extends Class>(entity: C, id: string): Scenario<C> {
  return new Scenario(entity, id);
}

/** An event-sourced entity and its journal. */
export class Scenario<C extends Class> extends TimedScenario<C, EventOutcome<C>> {
  protected readonly kind = "event-sourced";
  private entity: EventSourcedEntity | undefined;

  constructor(
    code: C,
    id: string,
    private journal: Message[] = [],
  ) {
    super(code, id);
    this.schedule.isGiven = journal.length > 0;
  }

  /** Applies events that were stored earlier. They may be older ones, which become new ones. They have the scenario's present time. */
  given(...events: Typed<object>[]): this {
    const [{ types }] = find(this.code, "event-sourced");
    const encoded = storedAt(this.invocation.nowMs, events.map((event) => encode(types, event)));
    this.journal.push(...encoded);
    this.entity?.apply(encoded);
    this.schedule.isGiven ||= events.length > 0;
    return this;
  }

  /**
   * Runs one command: `when("addItem", { productId: "kettle", quantity: 1 })`. Also checks that a replay, from the first event and
   * from a snapshot, gives the state of the live entity, and that a rejected command changes nothing.
   */
  when<K extends Handler<C>>(handler: K, request: Request<C, K> = {} as Request<C, K>): EventOutcome<C> {
    const [registered, method] = find(this.code, "event-sourced", handler);
    const { happened, handled } = this.command(registered, method!, request as object);
    return new EventOutcome(this, happened, handled?.stateChange ?? NONE, handled?.events ?? [], registered.types);
  }

  protected turn(registered: Registered, method: Method, request: object): Turn {
    const empty = () => fields(within({ nowMs: 0 }, () => this.replayed(registered, null, [])).state);
    const unused = empty();
    this.entity ??= this.replayed(registered, null, this.journal);
    const before = this.entity.snapshot();
    const turn = this.run(this.entity, method, request);
    const { happened, handled } = turn;
    const events = storedAt(happened.nowMs, handled?.events ?? []);
    this.journal.push(...events);
    mustAgree(unused, empty(), shared);
    const [live, liveFields] = [picture(this.entity), fields(this.entity.state)];
    for (const nowMs of otherTimes(happened.nowMs)) {
      const replayed = elsewhere(() => this.replayed(registered, null, this.journal), nowMs);
      mustAgree(liveFields, fields(replayed.state), (field, one, other) => {
        return `a replay of all events gives another state than the live entity has: after ${method.handler}, ${field} is ${one}, but the events give ${other}; ${ONLY_APPLY}`;
      });
      deepStrictEqual(picture(replayed), live, "a replay of all events gives another state than the live entity has");
    }
    if (before) {
      const text = "a snapshot and the events after it give another state than the live entity has";
      deepStrictEqual(picture(elsewhere(() => this.replayed(registered, before, events))), live, text);
    }
    const snapshot = this.entity.snapshot();
    if (snapshot && this.entity.state.restore) {
      const restored = fields(elsewhere(() => this.replayed(registered, snapshot, []), 0).state);
      // A field may come back in another form, but not as it was before the first event.
      const lost = [...liveFields].find(([path, value]) => restored.get(path) !== value && restored.get(path) === unused.get(path));
      if (lost) fail(`${lost[0]} is ${lost[1]}, and is lost in a snapshot: snapshot and restore must keep the whole state`);
    }
    this.store(registered, handled);
    return turn;
  }

  protected saveState(): () => void {
    const journal = [...this.journal];
    return () => {
      this.journal = journal;
      this.entity = undefined;
    };
  }

  protected forget(): void {
    this.journal.length = 0;
    this.entity = undefined;
  }

  /** The entity, for further checks. */
  get state(): InstanceType<C> {
    this.entity ??= this.replayed(find(this.code, "event-sourced")[0], null, this.journal);
    return this.entity.state;
  }

  private replayed(registered: Registered, snapshot: Message | null, events: Message[]): EventSourcedEntity {
    const entity = withEventTimes(this.created(registered) as EventSourcedEntity, this.invocation);
    if (snapshot) entity.restore(snapshot);
    entity.apply(events);
    return entity;
  }
}

/** What a replay has to give again: the snapshot, or all fields of an entity that has none. */
export function picture(entity: EventSourcedEntity): unknown {
  return entity.snapshot() ?? { ...entity.state };
}

export function encode(types: readonly MessageType[], event: Typed<object>): Message {
  const type = types.find((type) => type.$type === event.$type);
  if (!type) throw new Error(`the code does not know the event type ${event.$type}`);
  return { typeName: type.$type, data: type.encode(event) };
}

/** A message of an unknown type has only its `$type`. */
export function decode(types: readonly MessageType[], { typeName, data }: Message): object {
  return { ...types.find((type) => type.$type === typeName)?.decode(data), $type: typeName };
}

export class EventOutcome<C extends Class> extends EntityOutcome<Scenario<C>> {
  constructor(
    scenario: Scenario<C>,
    happened: Happened,
    change: StateChange,
    private readonly events: readonly Message[],
    private readonly types: readonly MessageType[],
  ) {
    super(scenario, happened, change);
  }

  /** The command emits these events, in this order, and no others. */
  thenEvents(...events: Typed<object>[]): this {
    this.accepted();
    const expected = events.map((event) => decode(this.types, encode(this.types, event)));
    deepStrictEqual(this.events.map((event) => decode(this.types, event)), expected, "the command emitted other events");
    return this;
  }

  /** Checks events and reply: `then([ItemRemoved({ productId: "kettle" })])`. */
  then(events: readonly Typed<object>[], reply: object = {}): this {
    if (typeof events === "function") {
      // Somebody awaits this, or returns it from a test: it is no promise, and there is nothing to wait for.
      (events as () => void)();
      return this;
    }
    return this.thenEvents(...events).thenReply(reply);
  }
}

/** A value entity without a state. */
export function valueScenario<C extends Class>(entity: C, id: string): ValueScenario<C> {
  return new ValueScenario(entity, id);
}

/** A value entity and its stored state. */
export class ValueScenario<C extends Class> extends TimedScenario<C, ValueOutcome<C>> {
  protected readonly kind = "value";
  private stored: Message | null = null;

  /** Loads a state that was stored earlier. */
  given(state: object): this {
    const [{ types }] = find(this.code, "value");
    this.stored = { typeName: types[0]!.$type, data: types[0]!.encode(state) };
    this.schedule.isGiven = true;
    return this;
  }

  /** Runs one command: `when("addItem", { productId: "kettle", quantity: 1 })`. */
  when<K extends Handler<C>>(handler: K, request: Request<C, K> = {} as Request<C, K>): ValueOutcome<C> {
    const [registered, method] = find(this.code, "value", handler);
    const { happened, handled } = this.command(registered, method!, request as object);
    return new ValueOutcome(this, happened, handled?.stateChange ?? NONE, registered.types[0]!);
  }

  /** The stored state, for further checks; undefined if there is none. */
  get state(): object | undefined {
    return this.stored ? find(this.code, "value")[0].types[0]!.decode(this.stored.data) : undefined;
  }

  protected turn(registered: Registered, method: Method, request: object): Turn {
    const entity = this.created(registered) as ValueEntity;
    const empty = () => fields((within({ nowMs: 0 }, () => this.created(registered)) as ValueEntity).handlers);
    const [unused, before] = [empty(), fields(entity.handlers)];
    if (this.stored) entity.restore(this.stored);
    const turn = this.run(entity, method, request);
    const { handled } = turn;
    mustAgree(unused, empty(), shared);
    if (handled) {
      mustAgree(before, new Map([...fields(entity.handlers), ...entity.lostChange()]), (field) => `${method.handler} has changed ${field}, which is not stored: keep it in the state, with ctx.update`);
    }
    const change = handled?.stateChange ?? NONE;
    if (change.tag === "update") this.stored = change.val;
    this.store(registered, handled);
    return turn;
  }

  protected saveState(): () => void {
    const { stored } = this;
    return () => void (this.stored = stored);
  }

  protected forget(): void {
    this.stored = null;
  }
}

export class ValueOutcome<C extends Class> extends EntityOutcome<ValueScenario<C>> {
  constructor(
    scenario: ValueScenario<C>,
    happened: Happened,
    change: StateChange,
    private readonly type: MessageType,
  ) {
    super(scenario, happened, change);
  }

  /** The command stores this state. */
  thenUpdated(state: object): this {
    this.accepted();
    const found = this.change.tag === "update" ? this.type.decode(this.change.val.data) : this.change.tag;
    deepStrictEqual(found, this.type.decode(this.type.encode(state)), "the command changed the state otherwise");
    return this;
  }

  /** The command leaves the stored state unchanged. */
  thenUnchanged(): this {
    this.accepted();
    deepStrictEqual(this.change.tag, "none", "the command changed the state");
    return this;
  }
}
