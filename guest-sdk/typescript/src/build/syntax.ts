// Reads the syntax of a bundle, for the checks of the build.

import type { AnyNode, Statement } from "acorn";

/** A statement at the top of a bundle, or the code around those. A statement is the same object in each bundle that has it. */
export interface Piece {
  root: AnyNode;
  /** Parents first. */
  nodes: readonly AnyNode[];
}

const pieces = new WeakMap<AnyNode, Piece[]>();

/** Notes the statements of a tree, so that the checks can reuse their results for them. */
export function divide(tree: AnyNode, statements: readonly Piece[]): void {
  const roots = new Set(statements.map(({ root }) => root));
  pieces.set(tree, [{ root: tree, nodes: within(tree, (node) => roots.has(node)) }, ...statements.toReversed()]);
}

/** Those at the top of a bundle, in their order. */
export function statementsOf(tree: AnyNode): Statement[] {
  const [, ...statements] = pieces.get(tree)!;
  return statements.map(({ root }) => root as Statement).reverse();
}

/** The results of one analysis for the pieces of bundles. */
export class PieceResults<T> {
  private readonly known = new WeakMap<Piece, { context: string; result: T }>();

  /** `contextOf` MUST differ if anything but the piece's text can change the result. A result MUST NOT hold offsets. */
  of(tree: AnyNode, analyse: (nodes: readonly AnyNode[]) => T, contextOf?: (root: AnyNode) => string): T[] {
    return pieces.get(tree)!.map((piece) => {
      const context = contextOf?.(piece.root) ?? "";
      const known = this.known.get(piece);
      if (known?.context === context) return known.result;
      const result = analyse(piece.nodes);
      this.known.set(piece, { context, result });
      return result;
    });
  }
}

/** A bundle with packages has hundreds of thousands of nodes, and each check needs few kinds of them. */
const indexes = new PieceResults<Map<string, AnyNode[]>>();
const gathered = new WeakMap<AnyNode, Map<string, AnyNode[]>>();

/** The nodes of these types in a tree. */
export function ofType<T extends AnyNode["type"]>(tree: AnyNode, ...types: T[]): Extract<AnyNode, { type: T }>[] {
  if (!gathered.has(tree)) gathered.set(tree, new Map());
  const lists = gathered.get(tree)!;
  for (const type of types.filter((type) => !lists.has(type))) {
    const nodes: AnyNode[] = [];
    for (const index of indexes.of(tree, byType)) for (const node of index.get(type) ?? []) nodes.push(node);
    lists.set(type, nodes);
  }
  return ([] as AnyNode[]).concat(...types.map((type) => lists.get(type)!)) as Extract<AnyNode, { type: T }>[];
}

function byType(nodes: readonly AnyNode[]): Map<string, AnyNode[]> {
  const index = new Map<string, AnyNode[]>();
  for (const node of nodes) {
    const others = index.get(node.type);
    if (others) others.push(node);
    else index.set(node.type, [node]);
  }
  return index;
}

export const FUNCTIONS = ["FunctionDeclaration", "FunctionExpression", "ArrowFunctionExpression"] as const;

/** A node and all nodes in it, parents first, without recursion: generated code nests deeply. */
export function within(root: AnyNode, isSkipped?: (node: AnyNode) => boolean): readonly AnyNode[] {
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
