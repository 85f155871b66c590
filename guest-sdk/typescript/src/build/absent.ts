// Finds code that refers to a missing part of a module that otherwise works, such as Brotli in `node:zlib`.
//
// A module is followed through variables. If code passes it on in another way, as `import()` does, every property of that
// package counts that has the name of a missing part.

import type { AnyNode } from "acorn";
import { isAvailable } from "./builtins.js";
import { keyOf } from "./references.js";
import { PLATFORM_OWNER, type Sources } from "./sources.js";
import { assignedBy, ofType, PieceResults } from "./syntax.js";

const BROTLI = /^(Dec|C)ompressionStream$/;
/** The stand-ins that are properties and no exports. */
const MEMBERS = [
  ..."abort chdir cpuUsage kill memoryUsage resourceUsage umask uptime".split(" ").map((name) => `process.${name}`),
  "stream.Duplex.fromWeb",
  "stream.Duplex.toWeb",
  "diagnostics_channel.tracingChannel().subscribe",
  ..."Gzip Gunzip Deflate Inflate DeflateRaw InflateRaw Unzip".split(" ").map((kind) => `zlib.create${kind}().flush`),
];
/** By the name of the platform's variable, the exports that lead to a stand-in. */
const HOLDERS = new Map([
  ["util_types_default", "util.types"],
  ...MEMBERS.flatMap((member): [string, string][] => {
    const [module, name, key] = member.replace("()", "").split(".");
    return key ? [[name!, `${module}.${name}`]] : [];
  }),
]);

const OF_PLATFORM = new RegExp(`^(\\$module_|require_|createRequire|${[...HOLDERS.keys()].join("|")})`);

/** esbuild numbers the variables that have the same name. */
const plain = (node: AnyNode): string => (node.type === "Identifier" ? node.name.replace(/\d+$/, "") : "");
const lastKey = (name: string): string => name.slice(name.lastIndexOf(".") + 1);
/** The project's own files count as one package. */
const packageOf = (owner: string): string => (owner.startsWith("the package ") ? owner : "");

const readings = new PieceResults<Map<string, AnyNode[]>>();
/** Variables of which a property is read at once, also after a call. */
const dereferenced = new WeakSet<AnyNode>();

/** What the variables of a bundle hold of the modules. Variables at its top have unique names. */
class ModuleVariables {
  /** Those with a missing export, such as `os.hostname`. */
  readonly absent = new Map<string, string>();
  /** Those with a module or a part of it, such as `os` or `stream.Duplex`. */
  readonly paths = new Map<string, string>();
  /** The mentions that only hand a module to another variable. */
  readonly followed = new Set<AnyNode>();
  /** The patterns that take a module apart. */
  readonly patterns = new Map<AnyNode, string>();

  constructor(tree: AnyNode, private readonly sources: Sources) {
    for (const { id } of ofType(tree, "FunctionDeclaration")) if (id) this.addDeclared(id);
    const assignments = ofType(tree, "VariableDeclarator", "AssignmentExpression").sort((one, other) => one.start - other.start);
    for (const call of ofType(tree, "CallExpression")) {
      if (call.callee.type === "Identifier" && call.callee.name === "__export") this.addNamespace(call.arguments);
    }
    for (const node of assignments) {
      const [target, value] = assignedBy(node);
      if (target && value && target.type !== "MemberExpression") this.addAssigned(target, value);
    }
  }

  pathOf(node: AnyNode): string | undefined {
    if (node.type === "Identifier") return this.paths.get(node.name) ?? (/^process\d*$/.test(node.name) ? "process" : undefined);
    if (node.type === "CallExpression") {
      const callee = this.pathOf(node.callee);
      return callee?.includes(".") ? `${callee}()` : callee;
    }
    if (node.type !== "MemberExpression") return undefined;
    const object = this.pathOf(node.object);
    const key = keyOf(node.property, node.computed);
    if (key === "process" && /^global(This)?$/.test(plain(node.object))) return key;
    return object === undefined || key === "default" ? object : `${object}.${key}`;
  }

  private addDeclared(variable: AnyNode & { name: string }): void {
    if (!OF_PLATFORM.test(variable.name)) return;
    const name = plain(variable);
    // These names come from `builtins.ts`. esbuild makes the second one for `require("os")`.
    const module = /^\$module_(\w+)$|^require_(\w+)_require$/.exec(name);
    if (module) this.paths.set(variable.name, module[1] ?? module[2]!);
    if (name !== "createRequire" && !HOLDERS.has(name)) return;
    if (this.sources.ownerOf(variable) !== PLATFORM_OWNER) return;
    if (name === "createRequire") this.absent.set(variable.name, "module.createRequire");
    else this.paths.set(variable.name, HOLDERS.get(name)!);
  }

  /** esbuild fills a namespace with `__export(os_exports, { default: () => $module_os, .. })`. */
  private addNamespace([variable, getters]: AnyNode[]): void {
    if (variable?.type !== "Identifier" || getters?.type !== "ObjectExpression") return;
    for (const getter of getters.properties) {
      if (getter.type !== "Property" || getter.value.type !== "ArrowFunctionExpression") continue;
      const key = keyOf(getter.key, false);
      const module = /^(?:\$module_|(?=process$))(\w+)$/.exec(plain(getter.value.body))?.[1];
      if (key === "default" && module) this.paths.set(variable.name, module);
      if (key === "WorkflowEntrypoint") this.paths.set(variable.name, "cloudflare:workers");
    }
  }

  private addAssigned(target: AnyNode, value: AnyNode): void {
    const path = this.pathOf(value);
    if (path !== undefined) this.followed.add(target).add(value.type === "CallExpression" ? value.callee : value);
    this.bind(target, path);
    if (target.type !== "Identifier" || value.type !== "CallExpression") return;
    const [name] = value.arguments;
    if (name?.type !== "Literal" || !/^missing(Group)?$/.test(plain(value.callee))) return;
    // The import of any other module gets a warning of its own.
    const module = String(name.value).split(".")[0]!;
    if (module === "cloudflare:workers" || isAvailable(module)) this.absent.set(target.name, String(name.value));
  }

  private bind(target: AnyNode, path: string | undefined): void {
    if (target.type === "Identifier") {
      if (path !== undefined) this.paths.set(target.name, path);
      this.addDeclared(target);
    }
    if (target.type !== "ObjectPattern") return;
    if (path !== undefined) this.patterns.set(target, path);
    for (const part of target.properties) {
      if (part.type === "Property") this.bind(part.value, path && `${path}.${keyOf(part.key, part.computed)}`);
    }
  }
}

/** One for each file or package. */
export function absenceWarnings(tree: AnyNode, sources: Sources): string[] {
  const warning = ([owner, found]: [string, Set<string>]): string =>
    `${owner} refers to ${[...found].sort().join(", ")}, which a function does not have: using it throws an error`;
  return Array.from(absences(tree, sources), warning).sort();
}

/** The missing parts, by the file or package that refers to them. */
export function absences(tree: AnyNode, sources: Sources): Map<string, Set<string>> {
  const variables = new ModuleVariables(tree, sources);
  const names = [...variables.absent.values(), ...MEMBERS];
  const keys = new Set(names.map(lastKey));
  const byOwner = new Map<string, Set<string>>();
  const add = (node: AnyNode, name: string): void => {
    const owner = sources.ownerOf(node);
    if (owner === undefined || owner === PLATFORM_OWNER) return;
    byOwner.set(owner, (byOwner.get(owner) ?? new Set<string>()).add(name));
  };
  for (const node of ofType(tree, "NewExpression")) {
    const [format] = node.arguments;
    const isBrotli = format?.type === "Literal" && format.value === "brotli" && BROTLI.test(plain(node.callee));
    if (isBrotli) add(node, `${plain(node.callee)}("brotli")`);
  }

  const properties: [node: AnyNode, key: string][] = [];
  /** Each is a package, and a module that it passes on. */
  const passed = new Set<string>();
  for (const piece of readingsOf(tree)) {
    for (const [name, nodes] of piece) {
      if (!keys.has(name) && !variables.absent.has(name) && !variables.paths.has(name)) continue;
      for (const node of nodes) {
        const owner = sources.ownerOf(node);
        if (owner === undefined || owner === PLATFORM_OWNER) continue;
        if (node.type !== "Identifier") properties.push([node, name]);
        else if (variables.absent.has(name)) add(node, variables.absent.get(name)!);
        else if (!dereferenced.has(node) && !variables.followed.has(node)) {
          const path = variables.paths.get(name);
          // Nearly every package tests for the global `process`.
          if (path !== "process" || name.startsWith("process_exports")) passed.add(`${packageOf(owner)} ${path}`);
        }
      }
    }
  }
  for (const [node, key] of properties.filter(([, key]) => keys.has(key))) {
    const object = node.type === "MemberExpression" ? variables.pathOf(node.object) : variables.patterns.get(node);
    for (const name of names.filter((name) => name.endsWith(`.${key}`))) {
      const isPossible = !name.includes("()") && passed.has(`${packageOf(sources.ownerOf(node)!)} ${name.split(".")[0]!.replace("/", "_")}`);
      if (isPossible || spelled(name) === spelled(`${object}.${key}`)) add(node, name);
    }
  }
  return byOwner;
}

/** `util.types` is also the module `util/types`, whose variable has `util_types` in its name. */
const spelled = (path: string): string => path.replace(/[./]/g, "_");

/** For each piece of a bundle, its variables and its reads of properties, by name. */
export function readingsOf(tree: AnyNode): Map<string, AnyNode[]>[] {
  return readings.of(tree, readingsIn);
}

/** Whether some code reads a property of this variable. */
export function isDereferenced(tree: AnyNode, name: string): boolean {
  const isRead = (node: AnyNode): boolean => node.type === "MemberExpression" && keyOf(node.object, false) === name;
  return readingsOf(tree).some((piece) => piece.has(name) && [...piece.values()].flat().some(isRead));
}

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
    if (node.type === "ObjectPattern") {
      for (const part of node.properties) if (part.type === "Property") add(keyOf(part.key, part.computed), node);
    }
    if (node.type !== "MemberExpression") continue;
    labels.add(node.property);
    const key = keyOf(node.property, node.computed);
    if (key !== "default") dereferenced.add(node.object.type === "CallExpression" ? node.object.callee : node.object);
    add(key, node);
  }
  return found;
}
