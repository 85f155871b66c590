// Warns of code that refers to a missing part of a module that otherwise works, such as Brotli in `node:zlib`.

import type { AnyNode } from "acorn";
import { isAvailable } from "./builtins.js";
import { keyOf } from "./references.js";
import { PLATFORM_OWNER, type Sources } from "./sources.js";
import { assignedBy, ofType, PieceResults } from "./syntax.js";

/** One can be made, and throws when it is entered. */
const STORAGE = "async_hooks.AsyncLocalStorage";
const BROTLI = /^(Dec|C)ompressionStream$/;

/** esbuild numbers the variables that have the same name. */
const plain = (node: AnyNode): string => (node.type === "Identifier" ? node.name.replace(/\d+$/, "") : "");

const readings = new PieceResults<Map<string, AnyNode[]>>();

/** One for each file or package. Variables at the top of a bundle have unique names. */
export function absenceWarnings(tree: AnyNode, sources: Sources): string[] {
  const assignments = ofType(tree, "VariableDeclarator", "AssignmentExpression").map(assignedBy);
  /** By variable: the missing export that it holds, or the module. */
  const [absent, modules] = [new Map<string, string>(), new Map<string, string>()];
  // esbuild names the function for `require("os")` after the path in `builtins.ts`.
  const moduleOf = (node: AnyNode): string | undefined => {
    if (node.type === "CallExpression") return /^require_(\w+)_require$/.exec(plain(node.callee))?.[1];
    return node.type === "Identifier" ? (modules.get(node.name) ?? /^(?:\$module_|(?=process$))(\w+)$/.exec(plain(node))?.[1]) : undefined;
  };
  for (const [target, value] of assignments) {
    if (target?.type !== "Identifier" || !value) continue;
    if (value.type === "ClassExpression" && plain(target) === "AsyncLocalStorage" && sources.ownerOf(value) === PLATFORM_OWNER) absent.set(target.name, STORAGE);
    if (value.type !== "CallExpression") continue;
    const [name, module] = [value.arguments[0], moduleOf(value)];
    if (module) modules.set(target.name, module);
    if (/^missing(Group)?$/.test(plain(value.callee)) && name?.type === "Literal" && isAvailable(String(name.value).split(".")[0]!)) absent.set(target.name, String(name.value));
  }

  const names = new Set(absent.values());
  const keys = new Set([...names].map((name) => name.slice(name.indexOf(".") + 1)));
  const byOwner = new Map<string, Set<string>>();
  const add = (node: AnyNode, name: string): void => {
    const owner = sources.ownerOf(node);
    if (owner !== undefined && owner !== PLATFORM_OWNER) byOwner.set(owner, (byOwner.get(owner) ?? new Set<string>()).add(name));
  };
  const addProperty = (node: AnyNode, object: AnyNode, key: string | undefined): void => {
    const name = key && keys.has(key) && `${moduleOf(object)}.${key}`;
    if (name && names.has(name)) add(node, name);
  };
  for (const node of ofType(tree, "NewExpression")) {
    const [format] = node.arguments;
    if (format?.type === "Literal" && format.value === "brotli" && BROTLI.test(plain(node.callee))) add(node, `${plain(node.callee)}("brotli")`);
  }
  for (const piece of readings.of(tree, readingsIn)) {
    for (const [name, nodes] of piece) {
      if (!keys.has(name) && !absent.has(name)) continue;
      for (const node of nodes) {
        if (node.type === "MemberExpression") addProperty(node, node.object, name);
        else if (absent.has(name)) add(node, absent.get(name)!);
      }
    }
  }
  for (const [target, value] of assignments) {
    if (target?.type !== "ObjectPattern" || !value) continue;
    for (const part of target.properties) if (part.type === "Property") addProperty(part, value, keyOf(part.key, part.computed));
  }
  return Array.from(byOwner, ([owner, found]) => `${owner} refers to ${[...found].sort().join(", ")}, which a function does not have: using it throws an error`).sort();
}

/** By name, the variables and the reads of properties among these nodes. */
function readingsIn(nodes: readonly AnyNode[]): Map<string, AnyNode[]> {
  const found = new Map<string, AnyNode[]>();
  const labels = new Set<AnyNode>();
  const add = (name: string | undefined, node: AnyNode): void => {
    if (name === undefined) return;
    if (!found.has(name)) found.set(name, []);
    found.get(name)!.push(node);
  };
  for (const node of nodes) {
    if (node.type === "Identifier" && !labels.delete(node)) add(node.name, node);
    if (node.type === "Property" || node.type === "MethodDefinition" || node.type === "PropertyDefinition") labels.add(node.key);
    if (node.type !== "MemberExpression") continue;
    labels.add(node.property);
    add(keyOf(node.property, node.computed), node);
  }
  return found;
}
