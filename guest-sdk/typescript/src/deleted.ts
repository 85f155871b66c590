// The message of `stead/deleted.proto`, with the names that generated code has for it.

import { message } from "#codec";

export enum Deleted_Reason {
  /** Its own code or an operator deleted it. */
  DELETED = 0,
  /** Nobody wrote to it for as long as its type or a command had said. */
  EXPIRED = 1,
  /** Its data must go from every place, also from the consumer's copies. */
  ERASED = 2,
}

/**
 * An entity no longer exists. A consumer's method with this request gets it after the entity's last event, with the entity's id
 * in the metadata `ce-subject`. A method that takes a `google.protobuf.Any` finds it with `unpack(event, Deleted)`.
 *
 * A view of value entities gets it if it lists it among its `events`. Otherwise, and in every view of event-sourced entities,
 * the row is deleted.
 */
export interface Deleted {
  /** A received message always has it. */
  reason?: Deleted_Reason;
}
export const Deleted = /* @__PURE__ */ message<Deleted, "stead.Deleted">("stead.Deleted", () => [[1, "reason", "enum"]]);
