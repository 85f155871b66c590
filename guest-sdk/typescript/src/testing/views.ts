// Views under test.

import { deepStrictEqual, fail } from "node:assert";
import { withClock } from "../ambient.js";
import type { Message, StateChange } from "../contract.js";
import { Deleted, Deleted_Reason } from "../deleted.js";
import type { Registered } from "../functions.js";
import { picture } from "../picture.js";
import type { Typed } from "../protobuf/types.js";
import { updateRow } from "../view.js";
import { elsewhere, mustAgree } from "./determinism.js";
import { encode } from "./entities.js";

/**
 * The row of an entity after these events; undefined if there is none. The host may pass on any number of events at a time, and at
 * any time. So the events are also applied later, one by one, and in two halves, which must give the same. A field with
 * `(stead.child_table) = APPEND` has all rows of that table, while `update` gets it empty. An event after a deletion begins without a row.
 * All events have the time 0.
 */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- released tests read the fields of the row
export function foldView(view: Registered, entityId: string, ...events: Typed<object>[]): any {
  const type = view.view;
  if (!type) throw new Error(`${view.description.service} is not a view`);
  const encoded = presentLife(events.map((event) => encode([...view.types, Deleted], event)));
  const folded = (size: number) => {
    let row: Message | null = null;
    for (let at = 0; at < encoded.length; at += size) {
      const change: StateChange = withClock(0, () => updateRow(type, entityId, row, encoded.slice(at, at + size), undefined, fail));
      if (change.tag !== "none") row = change.tag === "update" ? change.val : null;
    }
    return row ? type.row.decode(row.data) : undefined;
  };
  const all = Math.max(1, encoded.length);
  const whole = folded(all);
  mustAgree(picture(whole ?? {}), picture(elsewhere(() => folded(all)) ?? {}), (field) => {
    return `the same events give another ${field} the second time: update must depend on neither random numbers nor a global`;
  });
  for (const size of [1, Math.ceil(all / 2)]) {
    deepStrictEqual(folded(size), whole, `${size} events at a time give another row than all at once`);
  }
  return whole;
}

/** A host passes on no event of an earlier life, and no erasure. */
function presentLife(events: Message[]): Message[] {
  const ends = events.map(({ typeName, data }, at) => {
    return typeName === Deleted.$type && (at + 1 < events.length || Deleted.decode(data).reason === Deleted_Reason.ERASED);
  });
  return events.slice(ends.lastIndexOf(true) + 1);
}
