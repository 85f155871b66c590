import type { Command, Message, Outcome } from "../contract.js";
import type { MessageType } from "../protobuf/types.js";

/** An entity in memory, of any kind: the contract's `instance`. */
export interface Entity {
  /** Throws a string if the state cannot be read. */
  restore(state: Message): void;
  /** Throws a string if an event is unknown. */
  apply(events: readonly Message[]): void;
  /** Throws a Rejection. A workflow yields where its code has to run until it waits for something. */
  handle(command: Command): Outcome | Generator<void, Outcome>;
  snapshot(): Message | null;
}

/** An entity handles one command at a time, and nothing can be awaited meanwhile. */
export function refusePromise(method: string, reply: unknown): void {
  if (typeof (reply as Partial<Promise<unknown>> | undefined)?.then === "function") {
    throw new TypeError(
      `${method} returned a promise: the methods of an entity are synchronous; await things in an action or a workflow`,
    );
  }
}

/** Decodes a stored message. Throws a string, as the contract wants it. */
export function stored(type: MessageType, data: Uint8Array): object {
  try {
    return type.decode(data);
  } catch (error) {
    throw (error as Error).message;
  }
}
