// TypeScript does not look for unknown properties in what a callback returns, and the codec leaves them out.

import { declared } from "./protobuf/canonical.js";
import type { MessageType } from "./protobuf/types.js";

const PROPERTIES = new WeakMap<MessageType, ReadonlySet<string>>();

/** An unknown property that is nearly one of the type, and that one. Those that a spread may have brought from `source` do not count. */
export function misspelt(type: MessageType, value: object, source: object): readonly [string, string] | undefined {
  let known = PROPERTIES.get(type);
  if (!known) {
    known = new Set(declared(type).map(([, name, , label, oneof]) => (label === "oneof" ? oneof! : name)));
    PROPERTIES.set(type, known);
  }
  for (const key of Object.keys(value)) {
    if (known.has(key) || key.startsWith("$") || key in source) continue;
    if (Object.values(source).some((inner) => typeof inner === "object" && inner !== null && key in inner)) continue;
    const meant = [...known].find((name) => isNear(plain(name), plain(key)));
    if (meant) return [key, meant];
  }
  return undefined;
}

const plain = (name: string): string => name.replaceAll("_", "").toLowerCase();

/** Whether they are equal, or differ by one letter or by two that are swapped. */
function isNear(one: string, other: string): boolean {
  if (one === other) return true;
  if (Math.min(one.length, other.length) < 4) return false;
  let at = 0;
  while (one[at] === other[at]) at++;
  const [a, b] = [one.slice(at), other.slice(at)];
  return a.slice(1) === b.slice(1) || a.slice(1) === b || a === b.slice(1) || (a[0] === b[1] && a[1] === b[0] && a.slice(2) === b.slice(2));
}
