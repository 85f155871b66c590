// Finds code that refers to a missing part of a module that otherwise works, such as Brotli in `node:zlib`.
//
// A module is followed through variables. If code passes it on in another way, as `import()` does, every property of that
// package counts that has the name of a missing part. In other packages, a call of such a property counts,
// unless some code defines one of that name.

import type { AnyNode } from "acorn";
import { ModuleVariables, plain } from "./module-variables.js";
import { GLOBAL_OBJECTS, keyOf } from "./references.js";
import { PLATFORM_OWNER, type Sources } from "./sources.js";
import { ALIASES, MEMBERS, NO_STREAMS, ONLY_OF_PROCESS, ZLIB_OPTIONS } from "./stand-ins.js";
import { assignedBy, ends, ofType, PieceResults } from "./syntax.js";

const BROTLI = /^(Dec|C)ompressionStream$/;

const moduleOf = (path: string): string => path.split(".")[0]!.replace("/", "_");
const nameOf = (node: AnyNode): string => (node.type === "MemberExpression" ? (keyOf(node.property, node.computed) ?? "") : plain(node));
const lastKey = (name: string): string => name.slice(name.lastIndexOf(".") + 1);
/** The project's own files count as one package. */
const packageOf = (owner: string): string => (owner.startsWith("the package ") ? owner : "");

const readings = new PieceResults<Map<string, AnyNode[]>>();
/** Variables of which a property is read at once, also after a call. */
const dereferenced = new WeakSet<AnyNode>();
/** Variables of which a property with a computed name is read. */
const indexed = new WeakSet<AnyNode>();
const called = new WeakSet<AnyNode>();
/** Operands of `typeof`, `!` or a comparison, and conditions. */
const tested = new WeakSet<AnyNode>();

/** One for each file or package. */
export function absenceWarnings(tree: AnyNode, sources: Sources): string[] {
  const warning = ([owner, found]: [string, Set<string>]): string =>
    `${owner} refers to ${[...found].sort().join(", ")}, which a function does not have: using it throws an error`;
  return Array.from(absences(tree, sources), warning).sort();
}

/** The missing parts, by the file or package that refers to them. */
export function absences(tree: AnyNode, sources: Sources): Map<string, Set<string>> {
  return new AbsenceSearch(tree, sources).run();
}

/** A package's mention of a variable that holds a module, or a part of one. */
interface Mention {
  package: string;
  way: "read" | "indexed" | "passed";
}

class AbsenceSearch {
  private readonly variables: ModuleVariables;
  /** The missing parts, by their last keys. */
  private readonly names = new Map<string, string[]>();
  /** By module. */
  private readonly mentions = new Map<string, Mention[]>();
  private readonly byOwner = new Map<string, Set<string>>();
  private definedKeys: Set<string> | undefined;

  constructor(private readonly tree: AnyNode, private readonly sources: Sources) {
    this.variables = new ModuleVariables(tree, sources);
    for (const name of [...this.variables.absent.values(), ...MEMBERS]) append(this.names, lastKey(name), name);
  }

  run(): Map<string, Set<string>> {
    const { absent, paths } = this.variables;
    const properties: [node: AnyNode, key: string][] = [];
    for (const piece of readingsOf(this.tree)) {
      for (const [name, nodes] of piece) {
        if (!this.names.has(name) && !absent.has(name) && !paths.has(name)) continue;
        for (const node of nodes.filter((node) => this.packageAt(node) !== undefined)) {
          if (node.type !== "Identifier") properties.push([node, name]);
          else if (absent.has(name)) this.add(node, absent.get(name)!);
          else if (paths.has(name)) this.noteMention(node, paths.get(name)!);
        }
      }
    }
    for (const [node, key] of properties) this.checkProperty(node, key);
    this.checkComputedNames();
    this.checkArguments();
    if (this.mentions.has("zlib")) this.checkZlibOptions();
    return this.byOwner;
  }

  private noteMention(node: AnyNode & { name: string }, path: string): void {
    // Local variables of other packages may have the name of one that holds a result.
    if (path.includes("()")) return;
    // Nearly every package tests for the global `process`.
    const isModule = !path.includes(".") && (path !== "process" || node.name.startsWith("process_exports"));
    let way: Mention["way"] = "read";
    if (isModule && indexed.has(node)) way = "indexed";
    if (isModule && !dereferenced.has(node) && !tested.has(node) && !this.variables.followed.has(node)) way = "passed";
    append(this.mentions, moduleOf(path), { package: this.packageAt(node)!, way });
  }

  private checkProperty(node: AnyNode, key: string): void {
    const object = node.type === "MemberExpression" ? this.variables.pathOf(node.object) : this.variables.patterns.get(node);
    const spellings = object === undefined ? [] : [object, ALIASES.get(object) ?? object].map((path) => spelled(`${path}.${key}`));
    for (const name of this.names.get(key) ?? []) {
      const isExact = spellings.includes(spelled(name));
      if (name.includes("()")) {
        if (isExact && this.isMentioned(name, node)) this.add(node, name);
      } else if (isExact || (this.isMentioned(name, node, "passed") && !isOfGlobalClass(node))) {
        this.add(node, name);
      } else if (object === undefined) {
        const isPassed = this.mentions.get(moduleOf(name))?.some(({ way }) => way === "passed");
        const isPossible = isPassed || ONLY_OF_PROCESS.includes(name);
        if (isPossible && this.mayCallModule(node, key) && !this.isDefined(key)) this.add(node, `${name} (if it is given that module)`);
      }
    }
  }

  /** True for `system.hostname()`, but not for `url.hostname` or `Array.isArray(..)`. */
  private mayCallModule(node: AnyNode, key: string): boolean {
    if (node.type === "MemberExpression") {
      return called.has(node) && node.object.type !== "ThisExpression" && !isOfGlobalClass(node);
    }
    if (node.type !== "ObjectPattern") return false;
    const part = node.properties.find((part) => part.type === "Property" && keyOf(part.key, part.computed) === key);
    const variable = part?.type === "Property" ? (keyOf(part.value, false) ?? "") : "";
    const isCall = (use: AnyNode): boolean => use.type === "Identifier" && called.has(use) && this.sources.fileOf(use) === this.sources.fileOf(node);
    return readingsOf(this.tree).some((piece) => piece.get(variable)?.some(isCall));
  }

  /** Whether any other object of the bundle has such a property. */
  private isDefined(key: string): boolean {
    if (!this.definedKeys) {
      const literals = ofType(this.tree, "ObjectExpression").flatMap(({ properties }) => properties);
      const members = [...literals, ...ofType(this.tree, "MethodDefinition", "PropertyDefinition")];
      const keys = members.flatMap((member): AnyNode[] => ("key" in member ? [member.key] : []));
      const assigned = ofType(this.tree, "AssignmentExpression").map(({ left }) => left).filter(({ type }) => type === "MemberExpression");
      const defined = [...keys, ...assigned].filter((node) => this.names.has(nameOf(node)) && this.sources.ownerOf(node) !== undefined);
      this.definedKeys = new Set([...Object.keys(console), ...defined.map(nameOf)]);
    }
    return this.definedKeys.has(key);
  }

  /** With `zlib[method]`, each string of the package may be the name. */
  private checkComputedNames(): void {
    if (![...this.mentions.values()].flat().some(({ way }) => way === "indexed")) return;
    for (const node of ofType(this.tree, "Literal")) {
      for (const name of this.names.get(String(node.value)) ?? []) {
        if (!name.includes("()") && this.isMentioned(name, node, "indexed")) this.add(node, name);
      }
    }
  }

  private checkArguments(): void {
    for (const node of ofType(this.tree, "NewExpression", "CallExpression")) {
      const [first] = node.arguments;
      const text = first?.type === "Literal" ? String(first.value) : "";
      if (text === "brotli" && BROTLI.test(nameOf(node.callee))) this.add(node, `${nameOf(node.callee)}("brotli")`);
      if (text.startsWith("tracing:") && /^(channel|subscribe)$/.test(nameOf(node.callee))) this.add(node, "tracing with diagnostics_channel");
      if (!this.mentions.has("crypto") || !/^pipe(line)?$/.test(nameOf(node.callee))) continue;
      for (const path of node.arguments.map((value) => this.variables.pathOf(value) ?? "")) {
        if (NO_STREAMS.includes(path) && this.isMentioned(path, node)) this.add(node, `${path} as a stream`);
      }
    }
  }

  /** The project may give its options to a package. */
  private checkZlibOptions(): void {
    for (const node of ofType(this.tree, "Property", "AssignmentExpression")) {
      const [target, value] = node.type === "Property" ? [node.key, node.value] : assignedBy(node);
      const option = nameOf(target!);
      if (!ZLIB_OPTIONS.includes(option)) continue;
      // Every logger has an `info`. The bundler writes `true` as `!0`.
      const isTrue = value?.type === "UnaryExpression" && value.operator === "!" && keyOf(value.argument, true) === "0";
      if (option === "info" && !isTrue) continue;
      if (this.packageAt(node) === "" || this.isMentioned("zlib", node)) this.add(node, `zlib's option ${option}`);
    }
  }

  /** Whether the package of a node mentions the module of a name. */
  private isMentioned(name: string, node: AnyNode, way?: Mention["way"]): boolean {
    const own = this.packageAt(node);
    const mentions = this.mentions.get(moduleOf(name)) ?? [];
    return mentions.some((mention) => mention.package === own && (!way || mention.way === way));
  }

  /** Undefined in the SDK. */
  private packageAt(node: AnyNode): string | undefined {
    const owner = this.sources.ownerOf(node);
    return owner === undefined || owner === PLATFORM_OWNER ? undefined : packageOf(owner);
  }

  private add(node: AnyNode, name: string): void {
    if (this.packageAt(node) === undefined) return;
    const owner = this.sources.ownerOf(node)!;
    this.byOwner.set(owner, (this.byOwner.get(owner) ?? new Set<string>()).add(name));
  }
}

/** Such as `Buffer.isBuffer`, which is not the one of `node:util`. */
function isOfGlobalClass(node: AnyNode): boolean {
  return node.type === "MemberExpression" && /^(Array|Buffer|Error|Math)$/.test(plain(node.object));
}

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  if (!lists.has(key)) lists.set(key, []);
  lists.get(key)!.push(item);
}

/** `util.types` is also the module `util/types`, whose variable has `util_types` in its name. */
const spelled = (path: string): string => path.replace(/[./]/g, "_");

/** For each piece of a bundle, its variables and its reads of properties, by name. */
export function readingsOf(tree: AnyNode): Map<string, AnyNode[]>[] {
  return readings.of(tree, readingsIn);
}

/** Whether the code only asks if there is such a global. */
export function isOnlyTested(tree: AnyNode, name: string): boolean {
  const isOfOther = (node: AnyNode): boolean => node.type === "MemberExpression" && !GLOBAL_OBJECTS.has(plain(node.object));
  return readingsOf(tree).every((piece) => (piece.get(name) ?? []).every((node) => tested.has(node) || isOfOther(node)));
}

function readingsIn(nodes: readonly AnyNode[]): Map<string, AnyNode[]> {
  const found = new Map<string, AnyNode[]>();
  const labels = new Set<AnyNode>();
  const add = (name: string | undefined, node: AnyNode): void => {
    if (name !== undefined) append(found, name, node);
  };
  for (const node of nodes) {
    if (node.type === "Identifier" && !labels.delete(node)) add(node.name, node);
    if (node.type === "Property" || node.type === "MethodDefinition" || node.type === "PropertyDefinition") labels.add(node.key);
    if (node.type === "ObjectPattern") {
      for (const part of node.properties) if (part.type === "Property") add(keyOf(part.key, part.computed), node);
    }
    if (node.type === "CallExpression" || node.type === "NewExpression") for (const callee of ends(node.callee)) called.add(callee);
    if (node.type === "AssignmentExpression" && node.left.type === "MemberExpression") labels.add(node.left);
    for (const operand of testedBy(node)) tested.add(operand);
    if (node.type !== "MemberExpression") continue;
    labels.add(node.property);
    const key = keyOf(node.property, node.computed);
    if (key !== "default") dereferenced.add(node.object.type === "CallExpression" ? node.object.callee : node.object);
    if (key === undefined) indexed.add(node.object);
    if (!labels.delete(node)) add(key, node);
  }
  return found;
}

function testedBy(node: AnyNode): AnyNode[] {
  if (node.type === "UnaryExpression") return [node.argument];
  if (node.type === "BinaryExpression") return [node.left, node.right];
  if (node.type === "LogicalExpression" && tested.has(node)) return [node.left, node.right];
  if (node.type === "LogicalExpression" && node.operator === "&&") return [node.left];
  if (node.type === "MemberExpression" && node.object.type === "MemberExpression" && tested.has(node)) return [node.object];
  if (node.type === "ChainExpression" && tested.has(node)) return [node.expression];
  return node.type === "IfStatement" || node.type === "ConditionalExpression" ? [node.test] : [];
}
