// The fields of a view's row with `(stead.child_table) = APPEND`, which the view's code always gets empty.

import { declared } from "./protobuf/canonical.js";
import type { MessageType } from "./protobuf/types.js";

type Lists = Record<string, unknown[]>;

export function appendedFields(row: MessageType): string[] {
  return declared(row).flatMap(([, name, , label, detail]) => (label === "repeated" && detail === "append" ? [name] : []));
}

/** The elements that earlier events have appended. */
export class AppendedElements {
  private lists: Lists = {};

  constructor(
    private readonly type: MessageType,
    private readonly fields: readonly string[],
  ) {}

  /** The row with these fields empty. Without a row, the elements go too. */
  takeFrom(row: Uint8Array | null): Uint8Array | null {
    if (!row) {
      this.lists = {};
      return null;
    }
    const message = this.type.decode(row) as Lists;
    const filled = this.fields.filter((name) => message[name]?.length);
    for (const name of filled) {
      this.lists[name] = [...(this.lists[name] ?? []), ...(message[name] ?? [])];
      message[name] = [];
    }
    return filled.length > 0 ? this.type.encode(message) : row;
  }

  /** Puts them before those that the row has. */
  putInto(row: Uint8Array): Uint8Array {
    if (Object.keys(this.lists).length === 0) return row;
    const message = this.type.decode(row) as Lists;
    for (const [name, earlier] of Object.entries(this.lists)) message[name] = [...earlier, ...(message[name] ?? [])];
    return this.type.encode(message);
  }
}
