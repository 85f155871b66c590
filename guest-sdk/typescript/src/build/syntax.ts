// Reads the syntax of a bundle, for the checks of the build.

import { type AnyNode, type BlockStatement, parse, type Statement } from "acorn";

export interface Parsed {
  code: string;
  tree: AnyNode;
}

/** Takes the statements at the beginning from an `earlier` bundle if they are the same. Packages come before the code that imports them. */
export function treeOf(code: string, earlier?: Parsed): AnyNode {
  const kept = earlier ? unchanged(code, earlier) : [];
  const [begin, end] = [kept[0]?.start ?? 0, kept.at(-1)?.end ?? 0];
  // With spaces in their place, all other nodes have the right offsets.
  const tree = parse(code.slice(0, begin) + " ".repeat(end - begin) + code.slice(end), { ecmaVersion: "latest" });
  if (kept.length > 0) blockOf(tree)!.body = [...kept, ...blockOf(tree)!.body];
  return tree;
}

function unchanged(code: string, earlier: Parsed): Statement[] {
  let same = 0;
  while (same < code.length && code.charCodeAt(same) === earlier.code.charCodeAt(same)) same++;
  // What follows a statement may belong to it, as an `else` does. So the next one has to be the same too.
  return (blockOf(earlier.tree)?.body ?? []).filter(({ end }) => end <= same).slice(0, -1);
}

/** The body of `(() => { .. })()`, which esbuild puts around a bundle. */
function blockOf(tree: AnyNode): BlockStatement | undefined {
  const first = tree.type === "Program" ? tree.body.find((statement) => !("directive" in statement)) : undefined;
  const callee = first?.type === "ExpressionStatement" && first.expression.type === "CallExpression" ? first.expression.callee : undefined;
  return callee?.type === "ArrowFunctionExpression" && callee.body.type === "BlockStatement" ? callee.body : undefined;
}

/** A bundle with packages has hundreds of thousands of nodes, and each check needs few kinds of them. */
const indexes = new WeakMap<AnyNode, Map<string, AnyNode[]>>();

/** The nodes of these types in a tree. */
export function ofType<T extends AnyNode["type"]>(tree: AnyNode, ...types: T[]): Extract<AnyNode, { type: T }>[] {
  let index = indexes.get(tree);
  if (!index) {
    indexes.set(tree, (index = new Map()));
    for (const node of within(tree)) {
      const others = index.get(node.type);
      if (others) others.push(node);
      else index.set(node.type, [node]);
    }
  }
  return ([] as AnyNode[]).concat(...types.map((type) => index.get(type) ?? [])) as Extract<AnyNode, { type: T }>[];
}

export const FUNCTIONS = ["FunctionDeclaration", "FunctionExpression", "ArrowFunctionExpression"] as const;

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
      if (typeof child !== "object" || child === null) continue;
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

export function assignedBy(node: AnyNode): [target?: AnyNode, value?: AnyNode | null | undefined] {
  if (node.type === "VariableDeclarator") return [node.id, node.init];
  return node.type === "AssignmentExpression" || node.type === "AssignmentPattern" ? [node.left, node.right] : [];
}
