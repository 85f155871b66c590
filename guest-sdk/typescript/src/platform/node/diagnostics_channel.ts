// `node:diagnostics_channel`. Packages make their channels while they are loaded.

import { requireFunction } from "./errors.js";
import { missing } from "./missing.js";

type Name = string | symbol;
type Subscriber = (message: unknown, name: Name) => void;

export class Channel {
  #subscribers: Subscriber[] = [];

  constructor(readonly name: Name) {}

  get hasSubscribers(): boolean {
    return this.#subscribers.length > 0;
  }

  subscribe(subscriber: Subscriber): void {
    requireFunction(subscriber, "subscription");
    this.#subscribers = [...this.#subscribers, subscriber];
  }

  unsubscribe(subscriber: Subscriber): boolean {
    const at = this.#subscribers.indexOf(subscriber);
    if (at >= 0) this.#subscribers = this.#subscribers.toSpliced(at, 1);
    return at >= 0;
  }

  publish(message: unknown): void {
    for (const subscriber of this.#subscribers) subscriber(message, this.name);
  }
}

const channels = new Map<Name, Channel>();

export function channel(name: Name): Channel {
  if (!channels.has(name)) channels.set(name, new Channel(name));
  return channels.get(name)!;
}

export const subscribe = (name: Name, subscriber: Subscriber): void => channel(name).subscribe(subscriber);
export const unsubscribe = (name: Name, subscriber: Subscriber): boolean => channel(name).unsubscribe(subscriber);
export const hasSubscribers = (name: Name): boolean => channel(name).hasSubscribers;

/** It runs what it is given, and throws if somebody would miss the trace. */
export function tracingChannel(name: string): object {
  const parts = ["start", "end", "asyncStart", "asyncEnd", "error"].map((part) => [part, channel(`tracing:${name}:${part}`)] as const);
  const refuse = missing("a subscription to diagnostics_channel.tracingChannel");
  const isWatched = (): boolean => parts.some(([, part]) => part.hasSubscribers);
  const trace = (run: Subscriber, _context: unknown, self: unknown, ...values: unknown[]): unknown => (isWatched() ? refuse() : Reflect.apply(run, self, values));
  return {
    ...Object.fromEntries(parts),
    get hasSubscribers() {
      return isWatched();
    },
    subscribe: refuse,
    traceSync: trace,
    tracePromise: trace,
    traceCallback: (run: Subscriber, _position: number, ...rest: [unknown, unknown]) => trace(run, ...rest),
  };
}

export default { Channel, channel, subscribe, unsubscribe, hasSubscribers, tracingChannel };
