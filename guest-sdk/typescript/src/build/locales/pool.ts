import type { Rows } from "../../platform/intl/table.js";

/** Gives each value one numbered row of a table. The numbers begin with 1. */
export function poolIn(rows: Rows, prefix: string): (value: unknown) => number {
  const numbers = new Map<string, number>();
  return (value) => {
    const text = JSON.stringify(value);
    if (!numbers.has(text)) rows[`${prefix}${numbers.set(text, numbers.size + 1).size}`] = value;
    return numbers.get(text)!;
  };
}
