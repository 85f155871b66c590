// What a handler learns about its command, and asks for.

import { announce } from "./announce.js";
import { CLAIM, type Call, Metadata, PLANNED_MS, STREAM_TURN, TIMEOUT_MS, TIMER, targetOf, withCalendar } from "./call.js";
import { CONNECTION, Connections, type StreamsBothWays, streamsBothWays } from "./connections.js";
import type { Answer, Command, Effect, HttpAnswer, Message, Outcome, StateChange, TimerChange } from "./contract.js";
import { NO_BYTES, NONE } from "./contract.js";
import { hasHost, host, orRejected } from "./host.js";
import { type FetchOptions, FetchResponse, inflated, nameOf, toRequest } from "./http.js";
import { refuseLate } from "./instance/late.js";
import { changedField, isAsStored } from "./instance/lost-change.js";
import { ERASE, expireOrder, NEVER_EXPIRE, withoutLifetime } from "./lifetime.js";
import { loop } from "./loop.js";
import type { EventTypes } from "./older.js";
import type { Init, MessageType, Method, Typed } from "./protobuf/types.js";
import { Random } from "./random.js";
import { Code } from "./rejection.js";
import { Forward, NOTHING, type Nothing } from "./reply.js";
import { settingOf } from "./setting.js";
import { stateReads } from "./slips/state-reads.js";
import { asUser, type Claims } from "./user-call.js";

/** A command keeps so many of the copies of a value's state, to see whether it has changed them in vain. */
const COPIES_MAX = 8;
const NO_EFFECTS: readonly Effect[] = [];
const NO_TIMERS: readonly TimerChange[] = [];
const NO_EVENTS: readonly Message[] = [];
const DELETE: StateChange = { tag: "delete" };
/** The engine reads an outcome before the next command, so one object serves all. */
const OUTCOME: Outcome = { answer: NONE, effects: NO_EFFECTS, events: NO_EVENTS, stateChange: NONE, timers: NO_TIMERS };
/** The change by which a streamed command keeps its stream open. */
const OPEN_STREAM: StateChange = { tag: "update", val: { typeName: "stead.replicated.v1.OpenStream", data: NO_BYTES } };

/** What every handler can ask for. */
export abstract class CommandContext {
  // The SDK makes contexts without constructors: in an interpreter, each level of them takes as long as a small handler.
  protected readonly command_!: Command;
  protected effects_: Effect[] | undefined;
  private generator_: Random | undefined;

  /** The idempotency key of the caller, or else an id that the host generated. It stays the same when a command is retried. */
  get commandId(): string {
    return this.command_.id;
  }

  /** The time. It stands still during a command of an entity, and runs in an action. The events of a command have its time. */
  get now(): Date {
    return new Date(Number(this.command_.nowMs));
  }

  /** The time for which a schedule, or a timer with `cron`, has planned this call; undefined for other calls. */
  get plannedTime(): Date | undefined {
    const milliseconds = this.metadata.get(PLANNED_MS);
    return milliseconds === undefined ? undefined : new Date(Number(milliseconds));
  }

  /** The caller's metadata, without credentials. */
  get metadata(): Metadata {
    return new Metadata(this.command_.metadata);
  }

  /** For how many milliseconds the caller still waited when the call began; undefined if it has set no deadline. */
  get timeout(): number | undefined {
    const timeout = this.metadata.get(TIMEOUT_MS);
    return timeout === undefined ? undefined : Number(timeout);
  }

  /**
   * The caller's name (`sub`) in the token that the host has checked. Undefined if there was no token, or if a function calls
   * by an effect or a call of its own. A forward keeps the caller, and `callAs` names one.
   */
  get caller(): string | undefined {
    return this.claims("sub")[0];
  }

  /**
   * A setting of the live revision, from stead.project.toml or `stead deploy --setting`. Rejects the call with INTERNAL if
   * there is none. A later deploy may change it, so put it into an event if the state needs it.
   */
  setting(name: string): string {
    return settingOf(this.command_.metadata, name);
  }

  /** The values of a claim in the caller's token. Fields inside are named with dots, like `realm_access.roles`. */
  claims(name: string): string[] {
    return this.command_.metadata.filter((entry) => entry.name === CLAIM + name).map((entry) => entry.value);
  }

  /** The next random number from 0 to 1, without 1. Put it into an event if the state needs it. Not for secrets. */
  random(): number {
    this.generator_ ??= new Random(this.command_.seed);
    return this.generator_.fraction();
  }

  /**
   * Adds a header to the answer, even if the call is rejected. The value is printable ASCII, or base64 if the
   * name ends in `-bin`. The headers of a streamed answer leave with its first message.
   */
  header(name: string, value: string): void {
    orRejected(Code.Internal, () => host().addHeader(name, value));
  }

  /** Adds a trailer to the answer. In Connect's unary calls and in HTTP/JSON it is a header with the prefix `trailer-`. */
  trailer(name: string, value: string): void {
    orRejected(Code.Internal, () => host().addTrailer(name, value));
  }

  /**
   * Calls another function once the change is durable, without waiting for it. Effects of an entity are delivered at least
   * once, whatever crashes; to an entity, once in effect. The result is ignored. Effects are called in the order in which
   * they were added.
   */
  effect(call: Call<any>): void {
    if (this.command_.hasEnded) refuseLate("effect");
    (this.effects_ ??= []).push({ call: targetOf(call), synchronous: false });
  }

  /** The same as `effect`, but the caller's answer waits for the first try. */
  effectSync(call: Call<any>): void {
    if (this.command_.hasEnded) refuseLate("effectSync");
    (this.effects_ ??= []).push({ call: targetOf(call), synchronous: true });
  }

  /** Return it to let another function answer, once the change is durable. It receives the caller's metadata, and that of `call`. */
  forward<R extends object>(call: Call<R>): Forward<R> {
    if (this.command_.hasEnded) refuseLate("forward");
    return new Forward(call);
  }

  /** Of the SDK: takes the effects that were added since it was last called. */
  static effects(context: CommandContext): readonly Effect[] {
    const effects = context.effects_ ?? NO_EFFECTS;
    context.effects_ = undefined;
    return effects;
  }

  /** Of the SDK: puts back the effects that it has just taken, if the host has no room for them. */
  static restore(context: CommandContext, effects: readonly Effect[]): void {
    context.effects_ = [...effects];
  }
}

/** When a timer fires. Times are milliseconds. */
export type Schedule =
  | { readonly after: number; readonly every?: number }
  | { readonly at: Date; readonly every?: number }
  | { readonly every: number }
  | { readonly cron: string; readonly zone: string; readonly after?: number; readonly at?: Date; readonly every?: never };

/** The context of an entity's command. */
export abstract class EntityContext extends CommandContext {
  /** The id of this entity. */
  readonly entityId!: string;
  protected readonly service_!: string;
  /** The engine takes a short path if it is undefined, so a command that sets one of the next two fields sets it too. */
  protected timers_: TimerChange[] | undefined;
  protected ending_: "deleted" | "erased" | undefined;
  private expiry_: TimerChange | undefined;

  /** The name of the timer that sent this command; undefined if a caller did. */
  get firedTimer(): string | undefined {
    return this.metadata.get(TIMER);
  }

  /** The id of the connection whose opening, message or close this command is. It is an error in other commands. */
  get connectionId(): string {
    const id = this.metadata.get(CONNECTION);
    if (id === undefined) throw new TypeError("no connection has sent this command, so it has no ctx.connectionId; list them with ctx.connections");
    return id;
  }

  /** The entity's open connections of a method: `ctx.connections(Rooms.join).broadcast(note)`. `attachment` is the type of their attachments. */
  connections<I extends object, O extends object, A extends object = never>(method: Method<I, O> & StreamsBothWays, attachment?: MessageType<A>): Connections<O, A> {
    if (method?.service !== this.service_ || !streamsBothWays(method)) {
      throw new TypeError(`ctx.connections takes a method of ${this.service_} whose request and response are streams`);
    }
    return new Connections(this.command_, method, attachment);
  }

  /**
   * Names a call of another event-sourced or value entity, which takes effect with this command or not at all. A command may name
   * 128. They run when the handler has returned, and their replies are dropped. If one is rejected, the caller gets that
   * rejection, and nothing is stored.
   */
  together(call: Call<any>): void {
    if (this.command_.hasEnded) refuseLate("together");
    // Without type checks, a second call would be lost silently.
    if (arguments.length !== 1 || typeof call?.service !== "string") throw new TypeError("ctx.together takes one call; use it once for each");
    host().addTogether(targetOf(call));
  }

  /**
   * Sets a timer of this entity, which is stored with the change of this command: `ctx.timer("remind", { after: 60_000 },
   * Reminders.ring({ .. }))`. A timer of the same name is replaced. The name has 1 to 256 bytes. `every` repeats it until
   * it is cancelled, at least 100 ms apart.
   *
   * `{ cron: "0 9 * * MON-FRI", zone: "Europe/Berlin" }` repeats it by a calendar, from now or from `after` or `at`. The handler
   * finds the time in `plannedTime`. The command fails and changes nothing if the expression or the zone is wrong.
   *
   * `call` is a call of a method of the entity's own service. The entity receives it as a command with the timer's name in
   * `firedTimer`; the reply and the metadata of `call` are dropped.
   */
  timer(name: string, schedule: Schedule, call: Call<any>): void {
    if (this.command_.hasEnded) refuseLate("timer");
    if (call.service !== this.service_) {
      throw new TypeError(`the timer "${name}" of a ${this.service_} cannot carry a command for ${call.service}`);
    }
    const every = schedule.every;
    const start = "cron" in schedule ? (schedule.at ? { at: schedule.at } : { after: schedule.after ?? 0 }) : schedule;
    const due =
      "at" in start && start.at
        ? ({ tag: "at-ms", val: whole(Math.max(0, start.at.getTime())) } as const)
        : ({ tag: "after-ms", val: whole(("after" in start ? start.after : every) as number) } as const);
    const method = "cron" in schedule ? withCalendar(call.method, schedule) : call.method;
    const timer = { due, everyMs: every === undefined ? null : whole(every), method, payload: call.payload };
    this.changeTimer_({ name, timer });
  }

  /** Cancels the timer of this name, if there is one. */
  cancelTimer(name: string): void {
    if (this.command_.hasEnded) refuseLate("cancelTimer");
    this.changeTimer_({ name, timer: null });
  }

  private changeTimer_(change: TimerChange): void {
    // The host would take it for an order about the entity's expiry.
    if (change.name === "") throw new TypeError("the timer's name is empty; it must have 1 to 256 bytes");
    (this.timers_ ??= []).push(change);
  }

  /**
   * Deletes the entity: later commands find a new one. Its earlier timers and its expiry end; the effects and timers of this
   * command stay. An operator can restore it until its data is purged, after the `purgeAfter` of its type.
   *
   * An event-sourced entity stores the events of this command first, so consumers get them.
   */
  delete(): void {
    if (this.command_.hasEnded) refuseLate("delete");
    this.end_(this.ending_ ?? "deleted");
  }

  /**
   * Deletes the entity, and removes its data from every place that the host controls before the reply leaves. Nothing brings it
   * back. The events and timers of this command are not stored. Its effects are delivered, and its reply is kept for a repeated
   * request: put no personal data into them.
   *
   * If the entity has forks, the caller gets FAILED_PRECONDITION and nothing changes.
   */
  erase(): void {
    if (this.command_.hasEnded) refuseLate("erase");
    this.end_("erased");
  }

  protected end_(ending: "deleted" | "erased"): void {
    this.timers_ ??= [];
    this.ending_ = ending;
  }

  /**
   * From now on, the entity is deleted after so many milliseconds without a write, 1 ms to 100 years. That replaces the
   * `expireAfter` of its type until a command changes it or the entity is deleted.
   *
   * A write is a command that stores an event or a state, or that calls this method. Calling it in every command costs nothing.
   */
  expireAfter(milliseconds: number): void {
    if (this.command_.hasEnded) refuseLate("expireAfter");
    this.expiry_ = expireOrder(milliseconds);
    this.timers_ ??= [];
  }

  /** From now on, the entity does not expire, whatever its type or an earlier command says. */
  neverExpire(): void {
    if (this.command_.hasEnded) refuseLate("neverExpire");
    this.expiry_ = NEVER_EXPIRE;
    this.timers_ ??= [];
  }

  /** Of the SDK: the command's timers, and its order to the host if it has one. */
  static timers(context: EntityContext): readonly TimerChange[] {
    const timers = context.timers_;
    if (!timers) return NO_TIMERS;
    // An expiry ends with its entity.
    const order = context.ending_ ? context.ending_ === "erased" && ERASE : context.expiry_;
    return order ? [...timers, order] : timers;
  }
}

/** The context of a command for an event-sourced entity. `E` is the union of its events. */
export class Context<E extends Typed<object> = Typed<object>> extends EntityContext {
  /** Null after the handler has returned. */
  private events_: Message[] | null | undefined;
  private readonly types_!: EventTypes;

  /** Of the SDK: a function that makes the contexts of an entity type. Their prototype has all that they have in common. */
  static maker(service: string, types: EventTypes): (command: Command, entityId: string) => Context<any> {
    const { create } = Object;
    const common = Object.assign(create(Context.prototype), { service_: service, types_: types });
    // QuickJS builds an object faster if others have each of the shapes that it goes through.
    const steps = [{}, { command_: 0 }, { command_: 0, entityId: 0 }];
    common.shapes_ = steps.map((fields) => Object.assign(create(common), fields));
    return (command, entityId) => {
      const context = create(common);
      context.command_ = command;
      context.entityId = entityId;
      return context;
    };
  }

  /**
   * Adds an event, at most 1,000 in a command: `ctx.emit(ItemRemoved({ productId }))`. When the handler has returned, the
   * events are applied in this order; all or none of them are stored, before the caller gets its answer. It is an error
   * after `delete` or `erase`.
   */
  emit(event: E): void {
    const type = this.types_.events.get(event.$type) ?? this.refuse_(event.$type);
    if (this.events_ === null) this.refuseLate_();
    if (this.ending_) throw new TypeError(`the command emits an event after it has ${this.ending_} its entity; emit it before`);
    (this.events_ ??= []).push({ typeName: event.$type, data: type.encode(event) });
  }

  protected override end_(ending: "deleted" | "erased"): void {
    super.end_(ending);
    // Hides the engine's faster `emit`, which does not look for an ending.
    this.emit = Context.prototype.emit;
  }

  private refuseLate_(): never {
    refuseLate("emit");
  }

  private refuse_(type: string): never {
    throw new TypeError(this.types_.older.has(type) ? `${type} is an older event: emit what it has become` : unknownEvent(type));
  }

  /** Of the SDK. */
  static takeEvents(context: Context<any>): readonly Message[] {
    const events = context.events_ ?? NO_EVENTS;
    context.events_ = null;
    return events;
  }

  /** Of the SDK. */
  static outcome(context: Context<any>, answer: Answer): Outcome {
    OUTCOME.answer = answer;
    OUTCOME.effects = context.effects_ || NO_EFFECTS;
    if (context.timers_) {
      return { ...OUTCOME, stateChange: context.ending_ ? DELETE : NONE, timers: EntityContext.timers(context) };
    }
    return OUTCOME;
  }
}

/** The context of a command for a value entity. `S` is the message that it stores. */
export class ValueContext<S extends object = object> extends EntityContext {
  private change_: StateChange | undefined;
  private readonly type_!: MessageType<S>;
  private readonly stored_: Uint8Array | undefined;
  /** What `state` has given since the last change. */
  private copies_: S[] | undefined;

  /** Of the SDK. */
  static of(command: Command, entityId: string, service: string, type: MessageType, stored: Uint8Array | undefined): ValueContext<any> {
    const context = Object.create(ValueContext.prototype);
    context.command_ = command;
    context.entityId = entityId;
    context.service_ = service;
    context.type_ = type;
    context.stored_ = stored;
    return context;
  }

  /**
   * The state, with the change of this command; undefined if the entity has none. Each read gives a new copy: only `update`
   * changes the state.
   */
  get state(): S | undefined {
    const bytes = ValueContext.after(this);
    if (!bytes) return undefined;
    const copy = this.type_.decode(bytes);
    if ((this.copies_ ??= []).length < COPIES_MAX) this.copies_.push(copy);
    stateReads?.add(this, bytes, copy);
    return copy;
  }

  /** Replaces the state. The last change of a command counts, also after `delete`. It is an error after `erase`. */
  update(state: Init<S>): void {
    if (this.command_.hasEnded) refuseLate("update");
    if (this.ending_ === "erased") throw new TypeError("the command updates the state after it has erased its entity; leave out one of the two");
    const data = this.type_.encode(state);
    if (this.copies_ && this.copies_.length > 1) this.refuseLostChange_(this.copies_, data);
    this.copies_ = undefined;
    if (this.ending_) this.ending_ = undefined;
    this.change_ = { tag: "update", val: { typeName: this.type_.$type, data } };
  }

  /** Finds `ctx.state.n += 1; ctx.update(ctx.state)`, which would store the old state again. */
  private refuseLostChange_(copies: S[], data: Uint8Array): void {
    const stored = ValueContext.after(this);
    const type = this.type_ as unknown as MessageType;
    const field = stored && isAsStored(type, data, stored) && changedField(type, stored, copies.slice(0, -1));
    if (!field) return;
    throw new TypeError(`${field} was changed in another copy of the state: read ctx.state once, change that copy, and pass it to ctx.update`);
  }

  protected override end_(ending: "deleted" | "erased"): void {
    super.end_(ending);
    this.change_ = DELETE;
  }

  /** Of the SDK. */
  static change(context: ValueContext<any>): StateChange {
    return context.change_ ?? NONE;
  }

  /** Of the SDK: the copies that `state` has given since the last change. */
  static copies<S extends object>(context: ValueContext<S>): readonly object[] {
    return context.copies_ ?? [];
  }

  /** Of the SDK: the encoded state after the command. */
  static after(context: ValueContext<any>): Uint8Array | undefined {
    const change = context.change_;
    if (!change) return context.stored_;
    return change.tag === "update" ? change.val.data : undefined;
  }
}

/** The context of a command for a replicated entity. Its effects are not stored together with its change. */
export class ReplicatedContext extends CommandContext {
  /** The id of this entity. */
  readonly entityId!: string;
  private change_: StateChange | undefined;

  /** Of the SDK. */
  static of(command: Command, entityId: string): ReplicatedContext {
    const context = Object.create(ReplicatedContext.prototype);
    context.command_ = command;
    context.entityId = entityId;
    return context;
  }

  /** Deletes the entity. Later commands are rejected, and concurrent changes of other nodes are lost. */
  deleteForever(): void {
    if (this.command_.hasEnded) refuseLate("deleteForever");
    this.change_ = DELETE;
  }

  /** Why the handler of a method with the option `(stead.streamed_command)` runs. A `changed` turn must not change data. */
  get streamTurn(): "opened" | "changed" | "cancelled" {
    const turn = this.metadata.get(STREAM_TURN);
    return turn === "changed" || turn === "cancelled" ? turn : "opened";
  }

  /** Ends the stream of a streamed command after the reply of this turn. No further turn follows. */
  endStream(): void {
    if (this.command_.hasEnded) refuseLate("endStream");
    this.change_ ??= NONE;
  }

  /** Return it to end a turn of a streamed command without a message. */
  nothing(): Nothing {
    return NOTHING;
  }

  /** Of the SDK. */
  static change(context: ReplicatedContext): StateChange {
    return context.change_ ?? (context.metadata.get(STREAM_TURN) ? OPEN_STREAM : NONE);
  }
}

/** The context of a call of an action. One that is kept beyond its call serves the present call. */
export class ActionContext extends CommandContext {
  protected readonly ownCommand_!: Command;

  /** Of the SDK. */
  static of(command: Command): ActionContext {
    const context = Object.create(ActionContext.prototype);
    context.ownCommand_ = command;
    host().context = context;
    return context;
  }

  /** Each call has a new object, because a property that the code sets must not reach the next caller. */
  protected present_(): this {
    return hasHost() ? ((host().context as this | undefined) ?? this) : this;
  }

  override effect(call: Call<any>): void {
    this.present_().addEffect_({ call: targetOf(call), synchronous: false });
  }

  override effectSync(call: Call<any>): void {
    this.present_().addEffect_({ call: targetOf(call), synchronous: true });
  }

  override random(): number {
    return super.random.call(this.present_());
  }

  private addEffect_(effect: Effect): void {
    (this.effects_ ??= []).push(effect);
    announce(effect);
  }

  /**
   * Calls another function of the live revision, within the deadline of this action's own caller. Throws the other
   * function's rejection, or one that says why it could not be reached.
   *
   * The call begins at once, and overlaps with whatever else the action does. Calls to one entity happen in the order in which
   * they were started.
   */
  call<R extends object>(call: Call<R>): Promise<R> {
    // As `started`, whose closure would add a twentieth to each call.
    try {
      return loop("ctx.call").call(call, targetOf(call));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * The same as `call`, on behalf of a user whom this code has signed in: `ctx.callAs({ sub: "ada" }, call)`. The other function
   * has these claims as its caller's, and the host checks its `(stead.allow)`. Claims without `sub`, such as `{}`, are those of a
   * visitor who has not signed in, unless the method's rule or the handler's `userClaim` names another claim.
   */
  callAs<R extends object>(claims: Claims, call: Call<R>): Promise<R> {
    return started(() => loop("ctx.callAs").call(call, asUser(claims, call)));
  }

  /**
   * Is aborted when the client has gone away, or its deadline has passed. A unary action runs on without its client, so pass this
   * to work that only the client needs: `fetch(url, { signal: ctx.signal })`.
   */
  get signal(): AbortSignal {
    return loop("ctx.signal").signal;
  }

  /**
   * Sends an HTTP request and waits for the answer: `await (await ctx.fetch("https://api.example.com/prices")).json()`. Redirects
   * are not followed. Throws a rejection if there is no answer.
   *
   * The origin must be granted when the module is deployed: `stead deploy --allow https://api.example.com`.
   */
  fetch(url: string | URL, options: FetchOptions = {}): Promise<FetchResponse> {
    return started(() => {
      const [running, request] = [loop("ctx.fetch"), inflated(toRequest(url, options))];
      const read = ({ status, headers, body }: HttpAnswer): FetchResponse => new FetchResponse(status, headers, body);
      return running.perform(nameOf(request), () => running.host.startFetch(request), read);
    });
  }

  /**
   * The present value of a secret, which an operator has stored with `stead secret set NAME` and granted with `stead deploy --secret
   * NAME`. Ask for it in each call, because it may change.
   */
  secret(name: string): string {
    return orRejected(Code.Internal, () => host().readSecret(name));
  }

  /** Waits. Throws a rejection if the caller's deadline passes. */
  sleep(milliseconds: number): Promise<void> {
    return started(() => loop("ctx.sleep").sleep(Number(whole(milliseconds))));
  }

  /** Return it to answer with the empty message, or `yield` it to send no message but have the effects called. */
  nothing(): Nothing {
    return NOTHING;
  }
}

Object.defineProperty(ActionContext.prototype, "command_", {
  get(): Command {
    return this.present_().ownCommand_;
  },
});

withoutLifetime(ReplicatedContext.prototype, "a replicated entity has ctx.deleteForever");
withoutLifetime(ActionContext.prototype, "an action has no entity, so call one that does it");

export function unknownEvent(typeName: string | undefined): string {
  if (typeName === undefined) return "the event does not know its type: create it with the type, as in ItemAdded({ .. })";
  return `the code does not know the event type ${typeName}; keep it, or declare it as an older event`;
}

/** Whole milliseconds. */
export function whole(milliseconds: number): bigint {
  if (!(milliseconds < Infinity)) throw new RangeError(`a duration or a time is ${milliseconds}; it must be a finite number of milliseconds`);
  return BigInt(Math.max(0, Math.trunc(milliseconds)));
}

/** As an async function would do it, which cannot return the loop's own promise. */
function started<T>(start: () => Promise<T>): Promise<T> {
  try {
    return start();
  } catch (error) {
    return Promise.reject(error);
  }
}
