// Events that carry something.

import { Event } from "./event.js";
import { dictionary, expose, isObject, required, scalars, sequence } from "./idl.js";

export class CustomEvent extends Event {
  readonly #detail: unknown;

  constructor(type: string, init: CustomEventInit | undefined = undefined) {
    required(arguments.length, 1, "CustomEvent");
    super(type, init);
    this.#detail = init?.detail ?? null;
  }

  get detail(): unknown {
    return this.#detail;
  }
}
expose(CustomEvent, "CustomEvent");

/** Defines a getter for each field of the events of a class. Returns the function that sets an event's fields. */
function withFields<F extends object>(kind: { prototype: Event }, name: string, keys: readonly (keyof F)[]): (event: Event, fields: F) => void {
  const all = new WeakMap<Event, F>();
  for (const key of keys) {
    Object.defineProperty(kind.prototype, key, {
      configurable: true,
      get(this: Event) {
        return all.get(this)![key];
      },
    });
  }
  expose(kind, name);
  return (event, fields) => all.set(event, fields);
}

export class ErrorEvent extends Event {
  constructor(type: string, init: ErrorEventInit | undefined = undefined) {
    required(arguments.length, 1, "ErrorEvent");
    super(type, init);
    const { message = "", filename = "", lineno = 0, colno = 0, error } = dictionary(init, "the options");
    setError(this, { message: `${message}`, filename: scalars(filename), lineno: lineno >>> 0, colno: colno >>> 0, error });
  }
}
const setError = withFields<ErrorEventInit>(ErrorEvent, "ErrorEvent", ["message", "filename", "lineno", "colno", "error"]);

export class PromiseRejectionEvent extends Event {
  constructor(type: string, init: PromiseRejectionEventInit) {
    super(type, init);
    if (!isObject(init?.promise)) throw new TypeError("a PromiseRejectionEvent needs a promise");
    setRejection(this, { promise: init.promise, reason: init.reason });
  }
}
const setRejection = withFields<PromiseRejectionEventInit>(PromiseRejectionEvent, "PromiseRejectionEvent", ["promise", "reason"]);

type MessageInit = Omit<MessageEventInit, "ports"> & { ports?: readonly object[] };

export class MessageEvent extends Event {
  constructor(type: string, init: MessageInit | undefined = undefined) {
    required(arguments.length, 1, "MessageEvent");
    super(type, init);
    const { data = null, origin = "", lastEventId = "", source = null, ports = [] } = dictionary(init, "the options");
    setMessage(this, { data, origin: scalars(origin), lastEventId: `${lastEventId}`, source, ports: Object.freeze(sequence(ports, "ports")) });
  }
}
const setMessage = withFields<MessageInit>(MessageEvent, "MessageEvent", ["data", "origin", "lastEventId", "source", "ports"]);
