// The functions of a module: what `export default` of its entry lists.

import { prepare } from "#codec";
import { type ActionType, RUNNER } from "./action.js";
import { appendedFields } from "./appended.js";
import { streamsBothWays } from "./connections.js";
import type { EntityType, Entry } from "./contract.js";
import { type ActionContext, Context, type ReplicatedContext, type ValueContext } from "./context.js";
import { type ConnectionHandlers, connectionHandlers } from "./instance/connection.js";
import type { Entity } from "./instance/entity.js";
import { type EventSourced, EventSourcedEntity, type Route } from "./instance/event-sourced.js";
import { ReplicatedType } from "./instance/replicated.js";
import { ValueEntity } from "./instance/value.js";
import { checkTrimming, type Expiry, lifetimeSettings, type Retention, type Trimming } from "./lifetime.js";
import { eventTypes, type Known, messagesOf, type Older } from "./older.js";
import { methodsOf } from "./protobuf/service.js";
import type { Events, Init, MessageOf, MessageType, Method, Service } from "./protobuf/types.js";
import type { ActionReply, Nothing, Reply } from "./reply.js";
import { similarName } from "./similar-name.js";
import { isConnection, isLive, warnOfUncalledHandlers } from "./uncalled.js";
import type { ViewType } from "./view.js";
import type { Workflow, WorkflowHandlers } from "./workflow/ctx.js";
import { WorkflowEntity, workflowMethods } from "./workflow/instance.js";

/**
 * The functions that a class has to have for a service. `C` is the context that they get. A live method has none, and a
 * connection has three.
 */
export type Handlers<S extends Service, C> = UnaryHandlers<S, C> & ConnectionHandlers<S, C>;

type UnaryHandlers<S extends Service, C> = {
  [K in keyof S as S[K] extends Method ? (S[K] extends { readonly streamsResponse: true } ? never : K) : never]: S[K] extends Method<infer I, infer O>
    ? (context: C, command: I) => Reply<O> | (C extends ReplicatedContext ? Nothing : never)
    : never;
};

/**
 * The functions that the class of an action has to have. A streamed request is an AsyncIterable; a method that streams its
 * answer is a generator.
 */
export type ActionHandlers<S extends Service> = {
  [K in keyof S as S[K] extends Method ? K : never]: S[K] extends Method<infer I, infer O>
    ? (
        context: ActionContext,
        request: S[K] extends { readonly streamsRequest: true } ? AsyncIterable<I> : I,
      ) => S[K] extends { readonly streamsResponse: true }
        ? AsyncIterable<ActionReply<O>> | Iterable<ActionReply<O>>
        : ActionReply<O> | Promise<ActionReply<O>>
    : never;
};

/** An event-sourced entity has methods with these names itself. The handlers of such rpcs end in `_`. */
const OWN_METHODS = ["apply", "snapshot", "restore"] as const;

type EventSourcedClass<S extends Service, C, Own> = [Extract<keyof S, (typeof OWN_METHODS)[number]>] extends [never]
  ? Handlers<S, C> & Own
  : Omit<Handlers<S, C>, keyof Own> &
      Omit<Own, keyof S> & { [K in keyof UnaryHandlers<S, C> & keyof Own & string as `${K}_`]?: UnaryHandlers<S, C>[K] };

/** The settings of every kind. */
export interface Settings {
  /** Limits the memory of one instance, 1 to 1024; the default is 64. */
  memoryMaxMib?: number;
  /** Limits the time of one command, 1 to 60000; the default is 1000. The time in which an action waits for the host does not count. */
  deadlineMs?: number;
}

/** The settings of entities. */
export interface EntitySettings extends Settings {
  /** The name under which the entities are stored, 1 to 128 characters of `A-Za-z0-9._-`. It must never change. */
  journal: string;
  /** Passivates an entity that has been idle for this long; the default is 30,000. */
  passivateAfterMs?: number;
  /**
   * How many entities may live in one instance, 1 to 1000; the default is 64. They share its memory limit and the globals of the
   * module, and take turns. An interpreter for each takes 50 times as much memory.
   */
  share?: number;
}

/** A function of any kind. */
export interface Registered {
  readonly description: EntityType;
  readonly service: Service;
  /** The class that was registered. */
  readonly code: unknown;
  /** The types that are stored. */
  readonly types: readonly MessageType[];
  readonly create?: (id: string) => Entity;
  readonly action?: ActionType;
  readonly replicated?: ReplicatedType;
  readonly view?: ViewType;
  /** What an event-sourced entity emits and reads. */
  readonly eventTypes?: ReturnType<typeof eventTypes>;
}

/** By class, for tests. */
const REGISTERED = new WeakMap<object, Registered[]>();

/** The functions that a class was registered for. */
export function registeredFor(code: object): readonly Registered[] {
  return REGISTERED.get(code) ?? [];
}

const DESCRIPTIONS = new Map<string, EntityType>();

/** For tests. Undefined if this module does not serve the service. */
export function descriptionOf(service: string): EntityType | undefined {
  return DESCRIPTIONS.get(service);
}

function register(registered: Registered): Registered {
  const code = registered.code as object;
  REGISTERED.set(code, [...registeredFor(code), registered]);
  DESCRIPTIONS.set(registered.description.service, registered.description);
  return registered;
}

/**
 * An event-sourced entity: its state follows from its events.
 *
 *     eventSourced(Cart, { service: ShoppingCart, journal: "shopping-cart", events: [ItemAdded, ItemRemoved], snapshot: Stored })
 */
export function eventSourced<
  S extends Service,
  const E extends readonly MessageType<any>[],
  P extends MessageType<any>,
  const O extends readonly Older[] = readonly [],
>(
  entity: new () => EventSourcedClass<S, Context<Events<E[number]>>, EventSourced<Events<E[number]>, Init<MessageOf<P>>>>,
  options: EntitySettings & Expiry & Trimming & {
    service: S;
    /** The types of all events that were ever stored, except those in `older`. */
    events: E;
    /** How to read events whose type was replaced: `[older(ItemAdded, ({ item }) => ItemAddedV2({ item, currency: "EUR" }))]`. */
    older?: O & NoInfer<readonly Older<string, Known<E, O>>[]>;
    /** The type of what `snapshot` returns. */
    snapshot?: P;
    /** Takes a snapshot each time the sequence number passes a multiple of this; the default is 100. */
    snapshotEvery?: number;
  },
): Registered {
  const { service, events, older, snapshot } = options;
  checkTrimming(service.$type, entity, options);
  const types = eventTypes(events, older);
  const type = {
    service: service.$type,
    make: entity as new () => never,
    methods: routes(entity, byName("event-sourced", withFreeHandlers(service, entity, snapshot !== undefined), entity)),
    context: Context.maker(service.$type, types),
    ...types,
    snapshot: snapshot as MessageType | undefined,
  };
  const create = (id: string) => new EventSourcedEntity(type, id);
  return register({ description: described("event-sourced", service, options), eventTypes: types, service, code: entity, types: [...messagesOf(type), ...(type.snapshot ? [type.snapshot] : [])], create });
}

/**
 * A value entity: the host stores its state instead of events, and its methods find it in `ctx.state`.
 *
 *     value(Profile, { service: Profiles, journal: "profile", state: Stored, history: 10 })
 */
export function value<S extends Service, P extends MessageType<any>>(
  entity: new () => Handlers<S, ValueContext<MessageOf<P>>>,
  options: EntitySettings & Expiry & {
    service: S;
    /** The type of the state. */
    state: P;
    /** How many of the newest states are kept, 1 to 1000; the default is 1. */
    history?: number;
  },
): Registered {
  const { service, state, history } = options;
  const type = { service: service.$type, make: entity, methods: byName("value", service, entity), state: state as MessageType };
  const create = (id: string) => new ValueEntity(type, id);
  const description = described("value", service, options, { history });
  return register({ description, service, code: entity, types: [type.state], create });
}

/**
 * A replicated entity: every node has a copy, and changes it without asking the others. The fields of its class have the types
 * of `@stead/sdk/replicated`.
 *
 *     replicated(Article, { service: Articles, journal: "article" })
 */
export function replicated<S extends Service>(
  entity: new () => Handlers<S, ReplicatedContext>,
  options: Settings & Pick<EntitySettings, "journal"> & {
    service: S;
    /** With `memory`, nothing is stored: the entities are gone when the last node stops. The default is `durable`. */
    durability?: "durable" | "memory";
  },
): Registered {
  const { service, durability } = options;
  const type = new ReplicatedType(service.$type, byName("replicated", service, entity), entity);
  return register({ description: described("replicated", service, options, { durability }), service, code: entity, types: [], replicated: type });
}

/**
 * A workflow: code that runs once for each entity of its service, even if the host restarts.
 *
 *     workflow(Purchase, { service: Checkout, journal: "checkout", result: Receipt })
 */
export function workflow<S extends Service, R extends MessageType<any>>(
  code: new () => Workflow<S, MessageOf<R>> & WorkflowHandlers<S, MessageOf<R>>,
  options: EntitySettings & Retention & {
    service: S;
    /** The type of what `run` returns. */
    result: R;
  },
): Registered {
  const { service, result } = options;
  warnOfUncalledHandlers("workflow", service, code);
  const type = { service: service.$type, make: code as new () => any, methods: workflowMethods(service), result: result as MessageType };
  const create = (id: string) => new WorkflowEntity(type, id);
  return register({ description: described("workflow", service, options), service, code, types: [type.result], create });
}

/**
 * An action: a stateless service. Each instance runs one call at a time, and many instances run at once; what an instance
 * keeps in memory may be lost after any call.
 *
 *     action(Checker, { service: FraudCheck })
 */
export function action<S extends Service>(code: new () => ActionHandlers<S>, options: Settings & { service: S }): Registered {
  const { service } = options;
  const type = { runner: RUNNER, service: service.$type, make: code, methods: byName("action", service, code) };
  return register({ description: described("action", service, options), service, code, types: [], action: type });
}

/**
 * A table with one row for each entity of an entity type, computed from its events. The host stores the rows and answers the
 * methods of the service, which have no code.
 *
 *     view({ service: HotItems, journal: "hot-item", events: [Counted], row: HotItem, update: (id, row, event) => ({ .. }) })
 */
export function view<
  const E extends readonly MessageType<any>[],
  R extends MessageType<any>,
  const O extends readonly Older[] = readonly [],
>(
  options: Settings & {
    service: Service;
    /** The journal name of the entity type whose events the view reads. */
    journal: string;
    events: E;
    /** How to read events whose type was replaced, as in `eventSourced`. */
    older?: O & NoInfer<readonly Older<string, Known<E, O>>[]>;
    row: R;
    /** Another version forces a rebuild; the host notices other changes by itself. 1 to 1000000000; the default is 1. */
    version?: number;
    /**
     * Computes an entity's row from the previous one, if there is one, and an event; it must depend on nothing else
     * but the clock, which shows the event's time. Returns
     * the row, or null to delete it, or nothing to keep it as it is. A field with `(stead.child_table) = APPEND` is empty in `row`.
     */
    update: (
      entityId: string,
      row: MessageOf<R> | undefined,
      event: Events<E[number]>,
    ) => Init<MessageOf<R>> | null | undefined | void;
  },
): Registered {
  const { service, events, older, row, update, journal, version } = options;
  const { journal: _, ...settings } = options;
  const description = described("view", service, settings, { journal, version });
  const type = { ...eventTypes(events, older), row: row as MessageType, appended: appendedFields(row), update: update as never };
  return register({ description, service, code: update, types: [type.row, ...messagesOf(type)], view: type });
}

const SHARE_DEFAULT = 64;
const JOURNAL = /^[A-Za-z0-9._-]{1,128}$/;

export function described(
  kind: string,
  service: Service,
  options: Settings & Partial<EntitySettings> & Expiry & Retention & Trimming & { snapshotEvery?: number },
  more: Record<string, string | number | undefined> = {},
): EntityType {
  const journal = options.journal ?? more["journal"];
  if (journal !== undefined && !JOURNAL.test(String(journal))) {
    throw new TypeError(`${service.$type}: the journal's name is "${journal}", and has to be 1 to 128 characters of A-Za-z0-9._-`);
  }
  const settings: Record<string, string | number | undefined> = {
    ...(options.journal !== undefined && kind !== "replicated" && { share: options.share ?? SHARE_DEFAULT }),
    "memory-max-mib": options.memoryMaxMib,
    "deadline-ms": options.deadlineMs,
    ...lifetimeSettings(kind, service.$type, options),
    ...more,
  };
  return {
    service: service.$type,
    kind,
    journalName: options.journal ?? service.$type,
    snapshotEvery: options.snapshotEvery ?? 0,
    passivateAfterMs: options.passivateAfterMs ?? 0,
    settings: Object.entries(settings).flatMap(([name, set]): Entry[] => (set === undefined ? [] : [{ name, value: String(set) }])),
  };
}

/**
 * The methods by their names in the .proto. JavaScript has no compiler that would find a missing one. The host answers the live
 * methods of entities by the others.
 */
function byName(kind: string, service: Service, code: new () => object): Map<string, Method> {
  warnOfUncalledHandlers(kind, service, code);
  const methods = methodsOf(service).filter((method) => !isLive(kind, service, method));
  for (const method of methods) {
    const handlers = isConnection(kind, method) ? connectionHandlers(service, method) : [method.handler];
    const missing = handlers.find((handler) => typeof code.prototype[handler] !== "function");
    if (missing === undefined) continue;
    const others = Object.getOwnPropertyNames(code.prototype).filter((name) => !Object.hasOwn(service, name));
    const similar = similarName(missing, others);
    const mayBeLive = kind === "replicated" && method.streamsResponse;
    const cure = mayBeLive ? " for a (stead.streamed_command); for a live method, add a unary rpc with the same request and response" : "";
    const hint = similar ? `; is ${similar} misspelt?` : cure;
    throw new TypeError(`the class ${code.name} has no method ${missing}, which ${service.$type} needs${hint}`);
  }
  return new Map(methods.map((method) => [method.method, method]));
}

/** Without snapshots, `snapshot` and `restore` may be handlers. */
function withFreeHandlers(service: Service, code: new () => object, hasSnapshots: boolean): Service {
  const renamed = { ...service };
  for (const name of OWN_METHODS) {
    const method = service[name] as Method | undefined;
    if (method && streamsBothWays(method)) {
      throw new TypeError(`rename the connection ${service.$type}.${method.method}, because ${name} is a method of every event-sourced entity`);
    }
    if (!method || method.streamsResponse) continue;
    if (typeof code.prototype[`${name}_`] === "function") {
      renamed[name] = Object.assign(method.bind(undefined), method, { handler: `${name}_` });
    } else if (name === "apply" || hasSnapshots) {
      throw new TypeError(`the class ${code.name} needs a method ${name}_ for ${service.$type}.${method.method}, because ${name} is a method of every event-sourced entity`);
    }
  }
  return renamed;
}

/** A list of at most one name, which is the context. */
const ONE_PARAMETER = /^[\w$]+\s*\(\s*[\w$]*\s*\)/;

function routes(code: new () => object, methods: ReadonlyMap<string, Method>): Map<string, Route> {
  const route = (method: Method): Route => {
    const { handler, request, response } = method;
    if (streamsBothWays(method)) return { handler, request, response, takesCommand: true, isConnection: true };
    const source = Function.prototype.toString.call(code.prototype[handler]);
    return { handler, request, response, takesCommand: !ONE_PARAMETER.test(source) || source.includes("arguments") };
  };
  return new Map(Array.from(methods, ([name, method]) => [name, route(method)]));
}

/** Prepares all messages that a function reads or writes, before the first call needs them. */
export function prepareMessages({ service, types }: Registered): void {
  for (const { request, response } of methodsOf(service)) {
    prepare(request);
    prepare(response);
  }
  for (const type of types) prepare(type);
}
