// Builds code that was written for Cloudflare Workers, and warns of the exports that only Cloudflare calls.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type AnyNode, type Class, parse } from "acorn";
import { build, type Plugin } from "esbuild";
import { OTHER_HANDLERS } from "../platform/http/other-handlers.js";
import { classesNamed } from "./class-names.js";
import { dataFiles } from "./data-files.js";
import type { Project } from "./project.js";
import { keyOf } from "./references.js";
import type { Sources } from "./sources.js";

const PLATFORM = fileURLToPath(new URL("../platform", import.meta.url));
export const CLOUDFLARE_NAMESPACE = "stead-cloudflare";

const USE_ENTITY = "write an entity in place of a Durable Object";
const USE_ACTION = "write an action, and call it with ctx.call";
/** The classes of `cloudflare:workers`, and what replaces them. */
const CLASSES = new Map([
  ["DurableObject", USE_ENTITY],
  ["WorkflowEntrypoint", "write a workflow"],
  ["WorkerEntrypoint", USE_ACTION],
  ["RpcTarget", USE_ACTION],
]);
/** A Durable Object need not extend a class. */
const OBJECT_METHODS = /^(fetch|alarm|webSocketMessage|onConnect|onMessage|onRequest)$/;

export function cloudflare(): Plugin {
  const lines = ['export * from "./cloudflare/workers.js";', 'import { missing } from "./node/missing.js";'];
  for (const [name, advice] of CLASSES) {
    lines.push(`export const ${name} = /* @__PURE__ */ missing("cloudflare:workers.${name}", "${advice}");`);
  }
  return {
    name: "cloudflare",
    setup(build) {
      const namespace = CLOUDFLARE_NAMESPACE;
      build.onResolve({ filter: /^cloudflare:workers$/ }, () => ({ path: "workers", namespace }));
      build.onLoad({ filter: /./, namespace }, () => ({ contents: lines.join("\n"), resolveDir: PLATFORM }));
    },
  };
}

/** One for each named export of the entry that Cloudflare would call. The bundle has dropped those. */
export async function exportWarnings(project: Project, tree: AnyNode, sources: Sources): Promise<string[]> {
  const warnings: string[] = [];
  for (const [name, value] of await namedExports(project)) {
    let advice: string | undefined;
    if (value?.type === "ClassExpression" && classesNamed(name, tree, sources).length === 0) advice = adviceOn(value);
    if (/Function/.test(value?.type ?? "")) advice = OTHER_HANDLERS.get(name);
    if (advice) warnings.push(`${project.entry} exports ${name}, which Stead never calls; ${advice}`);
  }
  return warnings;
}

function adviceOn({ superClass, body }: Class): string | undefined {
  const base = superClass?.type === "MemberExpression" ? superClass.property : superClass;
  // esbuild numbers the variables that have the same name.
  const advice = base?.type === "Identifier" ? CLASSES.get(base.name.replace(/\d+$/, "")) : undefined;
  const isObject = body.body.some(
    (member) => member.type !== "StaticBlock" && OBJECT_METHODS.test(keyOf(member.key, member.computed) ?? ""),
  );
  return advice ?? (isObject ? USE_ENTITY : undefined);
}

async function namedExports(project: Project): Promise<[name: string, value: AnyNode | null | undefined][]> {
  const entry = readFileSync(join(project.dir, project.entry), "utf8");
  if (!/\bexport\b(?!\s+(default|type|interface)\b)/.test(entry)) return [];
  const { outputFiles } = await build({
    stdin: { contents: `export * from ${JSON.stringify(`./${project.entry}`)};`, resolveDir: project.dir },
    absWorkingDir: project.dir,
    bundle: true,
    packages: "external",
    external: ["*?script", "*?module", "*.wasm", "*.css"],
    format: "esm",
    target: "es2023",
    write: false,
    logLevel: "silent",
    plugins: [dataFiles(project)],
    // The real bundle has succeeded, so a failure here is none of the project's.
  }).catch(() => ({ outputFiles: [] }));
  const { body } = parse(outputFiles[0]?.text ?? "", { ecmaVersion: "latest", sourceType: "module" });
  const values = new Map<string | undefined, AnyNode | null | undefined>();
  for (const node of body) {
    if (node.type === "FunctionDeclaration") values.set(node.id.name, node);
    if (node.type !== "VariableDeclaration") continue;
    for (const { id, init } of node.declarations) values.set(keyOf(id, false), init);
  }
  const specifiers = body.flatMap((node) => (node.type === "ExportNamedDeclaration" ? node.specifiers : []));
  return specifiers.map(({ local, exported }) => [keyOf(exported, false)!, values.get(keyOf(local, false))]);
}
