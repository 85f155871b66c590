// Reads the syntax of a bundle, for the checks of the build.

import { type AnyNode, parse } from "acorn";
import type { Positions } from "../guest/stack.js";

export function treeOf(code: string): AnyNode {
  return parse(code, { ecmaVersion: "latest", locations: true });
}

/** Each check walks the whole bundle. */
const walked = new WeakMap<AnyNode, AnyNode[]>();

/** A node and all nodes in it, parents first, without recursion: generated code nests deeply. */
export function within(root: AnyNode, isSkipped?: (node: AnyNode) => boolean): readonly AnyNode[] {
  const known = isSkipped ? undefined : walked.get(root);
  if (known) return known;
  const [found, waiting]: [AnyNode[], AnyNode[]] = [[], [root]];
  for (let node = waiting.pop(); node; node = waiting.pop()) {
    if (isSkipped?.(node)) continue;
    found.push(node);
    if (node.type === "Identifier" || node.type === "Literal") continue;
    for (const key in node) {
      const child = node[key as keyof AnyNode] as AnyNode | (AnyNode | null)[] | null | undefined;
      if (typeof child !== "object" || child === null || key === "loc") continue;
      if (Array.isArray(child)) {
        for (const item of child) if (item) waiting.push(item);
      } else if (typeof child.type === "string") {
        waiting.push(child);
      }
    }
  }
  if (!isSkipped && root.type === "Program") walked.set(root, found);
  return found;
}

/** The expressions whose value a node throws away. The bundler has joined statements with commas, and turned `if` into operators. */
export function discardedBy(node: AnyNode): AnyNode[] {
  if (node.type === "ExpressionStatement") return ends(node.expression);
  return node.type === "SequenceExpression" ? node.expressions.slice(0, -1).flatMap(ends) : [];
}

/** The expressions that may give this one its value. */
export function ends(node: AnyNode): AnyNode[] {
  if (node.type === "SequenceExpression") return ends(node.expressions.at(-1)!);
  if (node.type === "LogicalExpression") return ends(node.right);
  return node.type === "ConditionalExpression" ? [...ends(node.consequent), ...ends(node.alternate)] : [node];
}

/** Undefined outside of the user's files. */
export function placeOf({ loc }: AnyNode, { files, entries }: Positions): string | undefined {
  // The bundle begins in the second line.
  const [line, column] = [loc!.start.line + 1, loc!.start.column];
  const [, , file, sourceLine] = entries.findLast((entry) => entry[0] < line || (entry[0] === line && entry[1] <= column)) ?? [];
  return sourceLine ? `${files[file!]}:${sourceLine}` : undefined;
}
