// Finds the globals and the properties to which the code of a bundle refers.

import type { AnyNode, NewExpression } from "acorn";
import { PLATFORM_OWNER, type Sources } from "./sources.js";
import { PieceResults } from "./syntax.js";

export const GLOBAL_OBJECTS = new Set(["globalThis", "self", "window", "global"]);

export interface References {
  /** Each with the first owner whose code refers to it. */
  globals: Map<string, string>;
  /** Properties and strings of owners that pass the global object around, so any of them may be a global. */
  possibleGlobals: Set<string>;
  members: Set<string>;
  /** Properties that code outside the platform reads without calling them. */
  values: Set<string>;
  /** Names and strings outside the platform. */
  words: Set<string>;
  /** Each `new` with its first argument: `Map()`, `TextDecoder("utf-8")`, or `TextDecoder(?)` if that is no literal. */
  constructions: Set<string>;
}

interface Owner {
  words: Set<string>;
  passesGlobalObject: boolean;
}

/** The references in one piece of a bundle. Only the whole bundle tells which of its variables are globals. */
interface PieceReferences {
  /** Properties of the global object. */
  globals: Map<string, string>;
  /** Each with its first owner. */
  variables: Map<string, string>;
  declared: Set<string>;
  owners: Map<string, Owner>;
  names: Pick<References, (typeof NAME_KINDS)[number]>;
}

const NAME_KINDS = ["members", "values", "words", "constructions"] as const;
const results = new PieceResults<PieceReferences>();

/** Code without an owner does not count. */
type Owners = Pick<Sources, "ownerOf" | "ownersWithin">;

export function references(tree: AnyNode, sources: Owners): References {
  return joined(ofPieces(tree, sources));
}

/** Those of the project and its packages alone. Variables of the SDK count as globals. */
export function referencesOutsidePlatform(tree: AnyNode, sources: Owners): References {
  return joined(ofPieces(tree, sources).filter(({ names }) => names.words.size > 0));
}

function ofPieces(tree: AnyNode, sources: Owners): PieceReferences[] {
  return results.of(tree, (nodes) => referencesIn(nodes, sources), (root) => sources.ownersWithin(root));
}

function joined(pieces: PieceReferences[]): References {
  const found: References = { globals: new Map(), possibleGlobals: new Set(), ...noNames() };
  const declared = new Set<string>();
  const passingOwners = new Set<string>();
  for (const piece of pieces) {
    for (const kind of NAME_KINDS) for (const name of piece.names[kind]) found[kind].add(name);
    for (const name of piece.declared) declared.add(name);
    for (const [name, owner] of piece.globals) addFirst(found.globals, name, owner);
    for (const [name, owner] of piece.owners) if (owner.passesGlobalObject) passingOwners.add(name);
  }
  for (const { variables, owners } of pieces) {
    // esbuild renames every variable that has the name of a global in use, so no scopes need to be followed.
    for (const [name, owner] of variables) if (!declared.has(name)) addFirst(found.globals, name, owner);
    for (const [name, { words }] of owners) {
      if (passingOwners.has(name)) for (const word of words) found.possibleGlobals.add(word);
    }
  }
  return found;
}

function noNames(): PieceReferences["names"] {
  return { members: new Set(), values: new Set(), words: new Set(), constructions: new Set() };
}

function addFirst(owners: Map<string, string>, name: string, owner: string): void {
  if (!owners.has(name)) owners.set(name, owner);
}

function referencesIn(nodes: readonly AnyNode[], sources: Owners): PieceReferences {
  const found = noNames();
  const globals = new Map<string, string>();
  const variables = new Map<string, string>();
  const owners = new Map<string, Owner>();
  const declared = new Set<string>();
  /** Identifiers that a parent, which is visited before them, has dealt with. */
  const taken = new Set<AnyNode | null | undefined>();
  const callees = new Set<AnyNode>();

  for (const node of nodes) {
    if (node.type === "Identifier" || node.type === "Literal") {
      const owner = sources.ownerOf(node);
      if (owner !== undefined && owner !== PLATFORM_OWNER) found.words.add(keyOf(node, false)!);
    }
    if (node.type === "NewExpression") found.constructions.add(constructionOf(node));
    if (node.type === "CallExpression" && node.callee.type === "MemberExpression") callees.add(node.callee);
    if (node.type === "VariableDeclarator" && node.init?.type === "Identifier" && GLOBAL_OBJECTS.has(node.init.name)) {
      const owner = sources.ownerOf(node);
      if (owner !== undefined) for (const key of readBy(node.id)[1]) addFirst(globals, key, owner);
    }
    if (taken.delete(node)) continue;
    for (const pattern of declaredBy(node)) for (const name of namesIn(pattern)) declared.add(name);
    for (const label of labelsOf(node)) taken.add(label);
    const [object, keys] = readBy(node);
    const isWord = node.type === "Identifier" || (node.type === "Literal" && typeof node.value === "string");
    const name = isWord || keys.length > 0 || object ? sources.ownerOf(node) : undefined;
    if (name === undefined) continue;
    let owner = owners.get(name);
    if (!owner) owners.set(name, (owner = { words: new Set(), passesGlobalObject: false }));

    for (const key of keys) {
      found.members.add(key);
      if (!callees.delete(node) && name !== PLATFORM_OWNER) found.values.add(key);
      owner.words.add(key);
    }
    if (object?.type === "Identifier" && GLOBAL_OBJECTS.has(object.name)) {
      taken.add(object);
      addFirst(variables, object.name, name);
      for (const key of keys) addFirst(globals, key, name);
    }
    if (node.type === "Literal") owner.words.add(String(node.value));
    if (node.type !== "Identifier") continue;
    addFirst(variables, node.name, name);
    // The platform names each global that it uses.
    owner.passesGlobalObject ||= name !== PLATFORM_OWNER && GLOBAL_OBJECTS.has(node.name);
  }
  return { globals, variables, declared, owners, names: found };
}

/** The properties that a node reads by name, and the object if nothing else is done with it. */
function readBy(node: AnyNode): [object: AnyNode | undefined, keys: string[]] {
  switch (node.type) {
    case "MemberExpression": {
      const key = keyOf(node.property, node.computed);
      return key === undefined ? [undefined, []] : [node.object, [key]];
    }
    case "BinaryExpression": {
      const key = node.operator === "in" ? keyOf(node.left, true) : undefined;
      return key === undefined ? [undefined, []] : [node.right, [key]];
    }
    case "UnaryExpression":
      return [node.operator === "typeof" ? node.argument : undefined, []];
    case "ObjectPattern":
      return [undefined, node.properties.flatMap((part) => (part.type === "Property" ? (keyOf(part.key, part.computed) ?? []) : []))];
    default:
      return [undefined, []];
  }
}

function constructionOf({ callee, arguments: [first] }: NewExpression): string {
  const name = callee.type === "MemberExpression" ? keyOf(callee.property, callee.computed) : keyOf(callee, false);
  const argument = !first ? "" : first.type === "Literal" ? `"${first.value}"` : "?";
  // esbuild numbers the variables that have the same name.
  return `${name?.replace(/\d+$/, "")}(${argument})`;
}

export function keyOf(key: AnyNode, isComputed: boolean): string | undefined {
  if (key.type === "Literal") return String(key.value);
  return key.type === "Identifier" && !isComputed ? key.name : undefined;
}

/** The children of a node that look like variables, and are none. */
function labelsOf(node: AnyNode): (AnyNode | null | undefined)[] {
  switch (node.type) {
    case "MemberExpression":
      return node.computed ? [] : [node.property];
    case "Property":
    case "MethodDefinition":
    case "PropertyDefinition":
      return node.computed ? [] : [node.key];
    case "LabeledStatement":
    case "BreakStatement":
    case "ContinueStatement":
      return [node.label];
    default:
      return [];
  }
}

function declaredBy(node: AnyNode): (AnyNode | null | undefined)[] {
  switch (node.type) {
    case "FunctionDeclaration":
    case "FunctionExpression":
    case "ArrowFunctionExpression":
      return [node.id, ...node.params];
    case "VariableDeclarator":
    case "ClassDeclaration":
    case "ClassExpression":
      return [node.id];
    case "CatchClause":
      return [node.param];
    default:
      return [];
  }
}

export function namesIn(pattern: AnyNode | null | undefined): string[] {
  switch (pattern?.type) {
    case "Identifier":
      return [pattern.name];
    case "ObjectPattern":
      return pattern.properties.flatMap((part) => namesIn(part.type === "Property" ? part.value : part));
    case "ArrayPattern":
      return pattern.elements.flatMap(namesIn);
    case "AssignmentPattern":
      return namesIn(pattern.left);
    case "RestElement":
      return namesIn(pattern.argument);
    default:
      return [];
  }
}
