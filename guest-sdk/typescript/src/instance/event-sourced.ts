import type { Command, Message, Outcome } from "../contract.js";
import { Context } from "../context.js";
import { type EventTypes, newer } from "../older.js";
import type { MessageType, Method } from "../protobuf/types.js";
import { Code, decodeRequest, Rejection } from "../rejection.js";
import { answerOf } from "../reply.js";
import { type Entity, refusePromise, stored } from "./entity.js";

/** The methods of an event-sourced entity, beside those of its service. */
export interface EventSourced<E, S> {
  /**
   * Changes the state, as nothing else does: once when the event is new, and again at each replay. It must depend on nothing
   * but the state and the event, and must accept every event that was ever stored: reject commands in their handlers.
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
}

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
    // In QuickJS an iterator costs as much as a small event.
    for (let at = 0; at < events.length; at++) {
      const message = events[at]!;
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
    const method = this.type.methods.get(command.method);
    if (!method) throw new Rejection(Code.Unimplemented, `${this.type.service} has no method ${command.method}`);
    const context = this.type.context(command, this.id);
    let reply = this.state[method.handler](context, method.takesCommand && decodeRequest(method.request, command.payload));
    const events = Context.events(context);
    try {
      if (events) this.apply(events);
      if (typeof reply === "function") reply = reply();
      if (reply?.then) refusePromise(method.handler, reply);
      return Context.outcome(context, answerOf(method.handler, method.response, reply), events);
    } catch (cause) {
      if (!events || !(cause instanceof Rejection)) throw cause;
      // The host would store no event and keep the changed state. After a crash it loads the entity again.
      throw new Error(`${method.handler} was rejected after the state had changed: reject commands in their handlers`, { cause });
    }
  }

  snapshot(): Message | null {
    const type = this.type.snapshot;
    const snapshot = type && this.state.snapshot?.();
    return snapshot === undefined ? null : { typeName: type!.$type, data: type!.encode(snapshot) };
  }
}
