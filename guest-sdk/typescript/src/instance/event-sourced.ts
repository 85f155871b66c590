import type { Command, Message, Outcome } from "../contract.js";
import { Context } from "../context.js";
import { type EventTypes, newer } from "../older.js";
import { PICTURE, pictureOutcome } from "../picture.js";
import { asksForJson, jsonOutcome } from "../picture-json.js";
import type { MessageType, Method } from "../protobuf/types.js";
import { Code, decodeRequest, Rejection } from "../rejection.js";
import { answerOf } from "../reply.js";
import { answerOfTurn, handlerOfTurn } from "./connection.js";
import { type Entity, refusePromise, stored } from "./entity.js";

/** The methods of an event-sourced entity, beside those of its service. */
export interface EventSourced<E, S> {
  /**
   * Changes the state, as nothing else does: once when the event is new, and again at each replay. It must depend on nothing
   * but the state, the event and the clock, which shows the event's time. It must accept every event that was ever stored:
   * reject commands in their handlers.
   */
  apply(event: E): void;
  /** The state as a message, which saves the next activation from applying all events. Undefined if that would not be faster. */
  snapshot?(): S | undefined;
  /** Replaces the state by one that `snapshot` returned, perhaps in an older version of this code. */
  restore?(snapshot: any): void;
}

/** What the instances of an entity type share. */
export interface EventSourcedType extends EventTypes {
  service: string;
  make: new () => EventSourced<any, any>;
  /** By their names in the .proto. */
  methods: ReadonlyMap<string, Route>;
  context(command: Command, entityId: string): Context;
  snapshot: MessageType | undefined;
}

export interface Route extends Pick<Method, "handler" | "request" | "response"> {
  /** If the handler does not take its command, that is not decoded. */
  takesCommand: boolean;
  isConnection?: true;
}

/** In a component, `engine/src/event_sourced.rs` takes the usual paths of `apply` and `handle` in their place. */
export class EventSourcedEntity implements Entity {
  readonly state: any;

  constructor(
    private readonly type: EventSourcedType,
    private readonly id: string,
  ) {
    this.state = new type.make();
  }

  restore({ typeName, data }: Message): void {
    const type = this.type.snapshot;
    if (type?.$type !== typeName || !this.state.restore) throw `this entity has no snapshots of type ${typeName}`;
    this.state.restore(stored(type, data));
  }

  apply(events: readonly Message[]): void {
    for (const message of events) {
      const type = this.type.events.get(message.typeName);
      if (type) {
        const event = stored(type, message.data) as { $type?: string };
        event.$type = type.$type;
        this.state.apply(event);
      } else {
        for (const event of newer(this.type, message.typeName, message.data)) this.state.apply(event);
      }
    }
  }

  handle(command: Command): Outcome {
    if (command.method === PICTURE) return asksForJson(command) ? jsonOutcome(this.state) : pictureOutcome(this.state);
    const method = this.type.methods.get(command.method);
    if (!method) throw new Rejection(Code.Unimplemented, `${this.type.service} has no method ${command.method}`);
    const context = this.type.context(command, this.id);
    // Hides the engine's faster `emit`, which serves only the commands that the engine runs itself.
    if (method.isConnection) context.emit = Context.prototype.emit;
    const handler = method.isConnection ? handlerOfTurn(method.handler, command) : method.handler;
    const reply = this.state[handler](context, method.takesCommand && decodeRequest(method.request, command.payload));
    const events = Context.takeEvents(context);
    try {
      this.apply(events);
      return { ...this.outcome(method, context, reply), events };
    } catch (cause) {
      throw events.length > 0 ? this.errorAfterChange(method, cause) : cause;
    }
  }

  /** The outcome without its events. */
  outcome(method: Route, context: Context, reply: any): Outcome {
    if (typeof reply === "function") reply = reply();
    if (reply?.then) refusePromise(method.handler, reply);
    const answer = method.isConnection ? answerOfTurn : answerOf;
    return Context.outcome(context, answer(method.handler, method.response, reply));
  }

  /** After a rejection the host would store no event and keep the changed state. After a crash it loads the entity again. */
  errorAfterChange(method: Route, cause: unknown): unknown {
    if (!(cause instanceof Rejection)) return cause;
    return new Error(`${method.handler} was rejected after the state had changed: reject commands in their handlers`, { cause });
  }

  /** The engine reads these once for each type. */
  tables() {
    const { methods, events, context } = this.type;
    const unary = [...methods].filter(([, route]) => !route.isConnection);
    return { methods: unary, events: [...events.values()], contextPrototype: Object.getPrototypeOf(context(undefined!, "")) };
  }

  snapshot(): Message | null {
    const type = this.type.snapshot;
    const snapshot = type && this.state.snapshot?.();
    return snapshot === undefined ? null : { typeName: type!.$type, data: type!.encode(snapshot) };
  }
}
