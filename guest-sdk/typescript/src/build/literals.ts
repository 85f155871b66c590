// Lists the object literals of the user's code. A running program cannot tell `{ id, member }` from `{ ...command }`,
// but a strict host must: a property that was written by name is meant to arrive.

import type { AnyNode, ObjectExpression } from "acorn";
import type { WrittenLiteral } from "../slips/dropped.js";
import type { Bundle } from "./bundle.js";
import { within } from "./syntax.js";
import { makesMessageIn } from "./unsent.js";

/** Every instance has the list in its memory, so tables of data are left out. */
const NAMES_MAX = 50;
const LITERALS_MAX = 1000;

/** As JSON, which only a strict host parses. */
export function writtenLiterals({ sources, tree }: Bundle): string {
  const own = within(tree, (node) => !sources.hasOwnCode(node));
  const makesMessage = makesMessageIn(tree);
  // TypeScript checks these, and each looks like every decoded message of its type.
  const typed = new Set<AnyNode | undefined>();
  const literals = new Set<string>();
  for (const node of own) {
    if (node.type === "CallExpression" && makesMessage(node.callee)) typed.add(node.arguments[0]);
    if (node.type !== "ObjectExpression" || typed.has(node)) continue;
    const literal = described(node);
    const isWanted = literal.names.length > 0 && literal.names.length <= NAMES_MAX;
    if (isWanted && literals.size < LITERALS_MAX) literals.add(JSON.stringify(literal));
  }
  return `[${[...literals].join(",")}]`;
}

function described({ properties }: ObjectExpression): WrittenLiteral {
  const names: string[] = [];
  for (const property of properties) {
    if (property.type !== "Property" || property.computed) continue;
    if (property.key.type === "Identifier") names.push(property.key.name);
    if (property.key.type === "Literal") names.push(String(property.key.value));
  }
  return { names, hasMore: names.length < properties.length };
}
