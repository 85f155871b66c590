// A consumer and a view of the event-sourced model's journals.

import { type ActionContext, Code, Rejection } from "@stead/sdk";
import { type Event, stamped } from "./event-sourced.js";
import type { Persisted } from "./gen/stead/tck/v1/model.js";
import type { ModelRow } from "./gen/stead/tck/v1/reader.js";

export class Consumer {
  persisted(_ctx: ActionContext, { value }: Persisted) {
    if (value.startsWith("poison")) throw new Rejection(Code.FailedPrecondition, `${value} is poison`);
    if (value === "trap") throw new Error("as told");
    return {};
  }
}

/** One row for each entity. */
export function update(id: string, row: ModelRow | undefined, { value }: Event) {
  if (value === "no row") throw new Error("as told");
  return { id, text: (row?.text ?? "") + stamped(value), events: (row?.events ?? 0n) + 1n };
}
