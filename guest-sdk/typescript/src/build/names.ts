// What the types of a .proto are called in JavaScript.

import type { DescEnum, DescFile, DescMessage, DescService } from "@bufbuild/protobuf";

export type Named = DescMessage | DescEnum | DescService;

/** No constant or no type can have these names. */
const RESERVED = new Set(
  `any arguments as await bigint boolean break case catch class const continue debugger default delete do else enum eval export
  extends false finally for function globalThis if implements import in infer instanceof interface keyof let never new null number
  object package private protected public readonly return static string super switch symbol this throw true try typeof undefined
  unique unknown var void while with yield`.split(/\s+/),
);

const NAMES = new WeakMap<DescFile, Map<Named, string>>();

/** `Outer_Inner` for a type within another. A reserved name ends in `$`, and one that an outer type has in `$2`. */
export function namesIn(file: DescFile): ReadonlyMap<Named, string> {
  const known = NAMES.get(file);
  if (known) return known;
  const [names, taken] = [new Map<Named, string>(), new Set<string>()];
  const types: Named[] = [...file.messages, ...file.enums, ...file.services];
  for (const type of types) {
    const plain = plainName(type);
    let name = RESERVED.has(plain) ? `${plain}$` : plain;
    for (let number = 2; taken.has(name); number++) name = `${plain}$${number}`;
    taken.add(name);
    names.set(type, name);
    if (type.kind === "message") types.push(...type.nestedMessages, ...type.nestedEnums);
  }
  NAMES.set(file, names);
  return names;
}

export const nameOf = (type: Named): string => namesIn(type.file).get(type)!;

function plainName(type: Named): string {
  const parent = type.kind === "service" ? undefined : type.parent;
  return parent ? `${plainName(parent)}_${type.name}` : type.name;
}

/** A property in a declaration: `_2fa` becomes `"2fa"`. */
export const property = (name: string): string => (/^[A-Za-z_$]/.test(name) ? name : `"${name}"`);
