// Finds out from the syntax of a bundle which of the host's interfaces its functions use.
//
// JavaScript cannot be analysed exactly, so there are three answers. An interface is unused if no code reads a property with the name
// of its methods. Requests are certain if a handler's context is followed to its `fetch`. Anything else is possible: the host then
// accepts a grant, but does not demand one.

import type { AnyNode, Function as FunctionNode } from "acorn";
import { PieceResults, within } from "./syntax.js";

/** The methods of a context that use an interface of the contract, and the host's function behind the global `fetch`. */
const METHODS = { http: ["fetch", "startOpen"], response: ["header", "trailer"], secrets: ["secret"] };

export interface Uses {
  unused: string[];
  optional: string[];
}

const ALL_METHODS = new Set<string | undefined>(Object.values(METHODS).flat());

/** The methods of a context that a piece of a bundle reads, and the functions that it defines. */
interface PieceUses {
  methods: (string | undefined)[];
  functions: [name: string, value: FunctionNode][];
}

const results = new PieceResults<PieceUses>();

/** `methods` are those of the services, as in the .proto files. */
export function uses(tree: AnyNode, methods: readonly string[]): Uses {
  const pieces = results.of(tree, usesIn);
  const read = new Set(pieces.flatMap((piece) => piece.methods));
  const functions = new Map<string | undefined, FunctionNode[]>();
  for (const [name, value] of pieces.flatMap((piece) => piece.functions)) {
    if (!functions.has(name)) functions.set(name, []);
    functions.get(name)!.push(value);
  }
  const unused = Object.entries(METHODS).flatMap(([name, used]) => (used.some((method) => read.has(method)) ? [] : [name]));
  const plain = (name = "") => name.replaceAll("_", "").toLowerCase();
  const wanted = new Set(methods.map(plain));
  const handlers = [...functions].flatMap(([name, found]) => (wanted.has(plain(name)) ? found : []));
  return { unused, optional: unused.includes("http") || fetches(handlers, functions) ? [] : ["http"] };
}

function usesIn(nodes: readonly AnyNode[]): PieceUses {
  const found: PieceUses = { methods: [], functions: [] };
  for (const node of nodes) {
    if (node.type === "Identifier" || node.type === "Literal") continue;
    for (const name of propertiesRead(node)) if (ALL_METHODS.has(name)) found.methods.push(name);
    const [name, value] = definition(node);
    if (name && isFunction(value)) found.functions.push([name, value]);
  }
  return found;
}

/** Follows the first parameter of the handlers, also into functions whose name is unique. */
function fetches(handlers: FunctionNode[], functions: Map<string | undefined, FunctionNode[]>): boolean {
  // A map's iterator also visits what is added meanwhile.
  const owners = new Map(handlers.map((handler) => [handler.params[0], handler]));
  for (const [parameter, owner] of owners) {
    if (parameter && propertiesRead(parameter).includes("fetch")) return true;
    if (parameter?.type !== "Identifier") continue;
    const isContext = (node?: AnyNode | null) => node?.type === "Identifier" && node.name === parameter.name;
    const hides = (node: AnyNode) => isFunction(node) && node.params.some(isContext);
    for (const node of within(owner.body, hides)) {
      if (node.type === "MemberExpression" && isContext(node.object) && propertiesRead(node).includes("fetch")) return true;
      if (node.type === "VariableDeclarator" && isContext(node.init) && propertiesRead(node.id).includes("fetch")) return true;
      if (node.type !== "CallExpression" || !node.arguments.some(isContext)) continue;
      const [callee, ...others] = functions.get(node.callee.type === "Identifier" ? node.callee.name : propertiesRead(node.callee)[0]) ?? [];
      if (callee && others.length === 0) owners.set(callee.params[node.arguments.findIndex(isContext)], callee);
    }
  }
  return false;
}

function isFunction(node?: AnyNode | null): node is AnyNode & FunctionNode {
  return node?.type === "FunctionDeclaration" || node?.type === "FunctionExpression" || node?.type === "ArrowFunctionExpression";
}

/** The name that a node defines, and its value. */
function definition(node: AnyNode): [(string | undefined)?, (AnyNode | null | undefined)?] {
  switch (node.type) {
    case "FunctionDeclaration":
      return [node.id?.name, node];
    case "VariableDeclarator":
      return [nameOf(node.id, false), node.init];
    case "MethodDefinition":
    case "PropertyDefinition":
    case "Property":
      return [nameOf(node.key, node.computed), node.value];
    default:
      return [];
  }
}

function propertiesRead(node: AnyNode): (string | undefined)[] {
  if (node.type === "MemberExpression") return [nameOf(node.property, node.computed)];
  if (node.type !== "ObjectPattern") return [];
  return node.properties.map((property) => (property.type === "Property" ? nameOf(property.key, property.computed) : undefined));
}

function nameOf(key: AnyNode, isComputed: boolean): string | undefined {
  if (key.type === "Literal") return String(key.value);
  if (key.type === "PrivateIdentifier") return `#${key.name}`;
  return key.type === "Identifier" && !isComputed ? key.name : undefined;
}
