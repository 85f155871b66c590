// Locale data is kept in strings of sorted lines. All instances share their pages, the collector does not walk them, and a call
// parses only the lines that it needs.

export type Rows = Record<string, unknown>;

export function tableOf(rows: Rows): string {
  const keys = Object.keys(rows).filter((key) => rows[key] !== undefined);
  return keys.sort().map((key) => `\n${key}\t${JSON.stringify(rows[key])}`).join("") + "\n";
}

export function find<T>(table: string, key: string): T | undefined {
  let [low, high] = [0, table.length - 1];
  while (low < high) {
    const begin = table.lastIndexOf("\n", (low + high) >> 1);
    const tab = table.indexOf("\t", begin);
    const end = table.indexOf("\n", tab);
    const found = table.slice(begin + 1, tab);
    if (found === key) return JSON.parse(table.slice(tab + 1, end));
    if (found < key) low = end;
    else high = begin;
  }
  return undefined;
}
