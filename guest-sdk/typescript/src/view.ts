import { AppendedElements } from "./appended.js";
import { type Message, NONE, type StateChange } from "./contract.js";
import { Deleted } from "./deleted.js";
import { stored } from "./instance/entity.js";
import { changedField, isAsStored } from "./instance/lost-change.js";
import { misspelt } from "./misspelt.js";
import { type EventTypes, newer } from "./older.js";
import type { MessageType } from "./protobuf/types.js";
import { describeDropped } from "./slips/dropped.js";
import { reportSlip } from "./slips/report.js";

export interface ViewType extends EventTypes {
  row: MessageType;
  /** The row's fields with `(stead.child_table) = APPEND`. */
  appended: readonly string[];
  update: (entityId: string, row: any, event: any) => object | null | undefined | void;
}

let hasWarned = false;

/** Code may change a row and then decide against it, so a host only warns. */
function warnOnce(text: string): void {
  if (!hasWarned) (reportSlip ?? console.error)(text);
  hasWarned = true;
}

/** Folds events into a row. `update` sees its appended fields empty, and the result has all their elements. Throws a string if an event is unknown. */
export function updateRow(
  type: ViewType,
  entityId: string,
  before: Message | null,
  events: readonly Message[],
  beginEvent?: (index: number) => void,
  warn = warnOnce,
): StateChange {
  if (before && before.typeName !== type.row.$type) throw `the row is a ${type.row.$type}, not a ${before.typeName}`;
  let row: Uint8Array | null = before && before.data;
  let isChanged = false;
  const elements = type.appended.length > 0 ? new AppendedElements(type.row, type.appended) : undefined;
  for (let index = 0; index < events.length; index++) {
    const message = events[index]!;
    beginEvent?.(index);
    if (message.typeName === Deleted.$type && !type.events.has(Deleted.$type) && !type.older.has(Deleted.$type)) {
      row = null;
      isChanged = true;
      continue;
    }
    const hadRow: boolean = row !== null;
    let wasDeleted = false;
    for (const event of read(type, message)) {
      if (elements) row = elements.takeFrom(row);
      // Each event gets a row of its own, so that code that changes the old one changes nothing.
      const given: object | undefined = row ? stored(type.row, row) : undefined;
      const next = type.update(entityId, given, event);
      if (next === undefined) {
        const field = row && given && !hasWarned && !isAsStored(type.row, type.row.encode(given), row) && changedField(type.row, row, [given]);
        if (field) warn(`update has changed ${field} and returned nothing, which keeps the old row: return the row`);
        continue;
      }
      row = next && type.row.encode(next);
      const slip = next && !hasWarned && misspelt(type.row, next, event);
      if (slip) warn(describeDropped(slip[0], type.row.$type, slip[1]));
      isChanged = true;
      wasDeleted ||= !row;
    }
    // The host would add the new elements to the old ones.
    if (elements && hadRow && wasDeleted && row) {
      throw `${message.typeName} deletes the row and makes a new one, which cannot be stored with an APPEND field; have it become only one of the two`;
    }
  }
  if (!isChanged) return NONE;
  return row ? { tag: "update", val: { typeName: type.row.$type, data: elements?.putInto(row) ?? row } } : { tag: "delete" };
}

function read(types: EventTypes, { typeName, data }: Message): readonly object[] {
  const type = types.events.get(typeName);
  return type ? [Object.assign(stored(type, data), { $type: typeName })] : newer(types, typeName, data);
}
