// Follows the modules of Node.js through the variables of a bundle.

import type { AnyNode } from "acorn";
import { isAvailable } from "./builtins.js";
import { keyOf } from "./references.js";
import { PLATFORM_OWNER, type Sources } from "./sources.js";
import { ABSENT_EXPORTS, GLOBAL_HOLDER, HOLDERS } from "./stand-ins.js";
import { assignedBy, ofType } from "./syntax.js";

const OF_PLATFORM = new RegExp(`^(\\$module_|require_|${[...ABSENT_EXPORTS.keys(), ...HOLDERS.keys()].join("|")})`);

/** esbuild numbers the variables that have the same name. */
export const plain = (node: AnyNode): string => (node.type === "Identifier" ? node.name.replace(/\d+$/, "") : "");

/** The variables of a bundle that hold modules or their parts. Variables at its top have unique names. */
export class ModuleVariables {
  /** Variables with a missing export, such as `os.hostname`. */
  readonly absent = new Map<string, string>();
  /** Variables with a module or a part of it, such as `os` or `stream.Duplex`. */
  readonly paths = new Map<string, string>();
  /** The mentions that only hand a module to another variable. */
  readonly followed = new Set<AnyNode>();
  /** The patterns that take a module apart. */
  readonly patterns = new Map<AnyNode, string>();

  constructor(
    tree: AnyNode,
    private readonly sources: Sources,
  ) {
    for (const { id } of ofType(tree, "FunctionDeclaration")) if (id) this.addDeclared(id);
    const assignments = ofType(tree, "VariableDeclarator", "AssignmentExpression").sort(
      (one, other) => one.start - other.start,
    );
    for (const call of ofType(tree, "CallExpression")) {
      if (call.callee.type === "Identifier" && call.callee.name === "__export") this.addNamespace(call.arguments);
    }
    for (const node of assignments) {
      const [target, value] = assignedBy(node);
      if (target && value && target.type !== "MemberExpression") this.addAssigned(target, value);
    }
  }

  pathOf(node: AnyNode): string | undefined {
    if (node.type === "Identifier") return this.paths.get(node.name) ?? GLOBAL_HOLDER.exec(node.name)?.[1];
    if (node.type === "CallExpression") {
      const callee = this.pathOf(node.callee);
      return callee?.includes(".") ? `${callee}()` : callee;
    }
    if (node.type !== "MemberExpression") return undefined;
    const object = this.pathOf(node.object);
    const key = keyOf(node.property, node.computed);
    if (GLOBAL_HOLDER.test(key ?? "") && /^(global|globalThis|self)$/.test(plain(node.object))) return key;
    return object === undefined || key === "default" ? object : `${object}.${key}`;
  }

  private addDeclared(variable: AnyNode & { name: string }): void {
    if (!OF_PLATFORM.test(variable.name)) return;
    const name = variable.name.startsWith("win32") ? "win32" : plain(variable);
    // These names come from `builtins.ts`. esbuild makes the second one for `require("os")`.
    const module = /^\$module_(\w+)$|^require_(\w+)_require$/.exec(name);
    if (module) this.paths.set(variable.name, module[1] ?? module[2]!);
    if (!ABSENT_EXPORTS.has(name) && !HOLDERS.has(name)) return;
    if (this.sources.ownerOf(variable) !== PLATFORM_OWNER) return;
    if (ABSENT_EXPORTS.has(name)) this.absent.set(variable.name, ABSENT_EXPORTS.get(name)!);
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
