// Finds the entity key of a request as the host does, so that the test kit can tell entities apart.

import type { DescField, DescMessage } from "@bufbuild/protobuf";

/** `(stead.entity_key)`, `(cloudstate.entity_key)` and `(cloudstate.legacy_entity_key)`. */
const KEY_OPTIONS = [50800, 1080, 50002];

function isKey({ proto }: DescField): boolean {
  return proto.options?.$unknown?.some(({ no, data }) => KEY_OPTIONS.includes(no) && data.some(Boolean)) ?? false;
}

/** Paths like `order.id`: the key fields of the request, or else those of the nearest message within it that has some. */
export function keyPaths(request: DescMessage): string[] {
  // A map's iterator also visits what is added meanwhile.
  const prefixes = new Map([[request, ""]]);
  for (const [{ fields }, prefix] of prefixes) {
    const keys = fields.filter(isKey).sort((one, other) => one.number - other.number);
    if (keys.length > 0) return keys.map(({ localName }) => prefix + localName);
    for (const field of fields) {
      if (field.fieldKind === "message" && !prefixes.has(field.message)) prefixes.set(field.message, `${prefix}${field.localName}.`);
    }
  }
  return [];
}
