// Gives a bundle the modules of Node.js, with and without `node:`.
//
// What `../platform/node` has of a module works. Each other export that Node.js has can be imported too, and throws when it is used.
//
// The modules that work still lack some parts: the warning about too many listeners, the inspection of promises and
// iterators, diffs in the messages of `assert`, dictionaries and `flush` in `zlib`, and the events of `process`.
// Streams are those of Node.js 18, without `Duplex.fromWeb` and `Duplex.toWeb`.

import { existsSync, readFileSync } from "node:fs";
import { createRequire, isBuiltin } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type AnyNode, parse } from "acorn";
import type { Metafile, OnResolveArgs, PartialMessage, Plugin, PluginBuild } from "esbuild";
import type { Sources } from "./sources.js";
import { within } from "./syntax.js";

const FOLDER = fileURLToPath(new URL("../platform/node", import.meta.url));
const NAMESPACE = "stead-node";
const BY_REQUIRE = "?require";

/** Modules that have the exports of another one. */
const FILES: Record<string, string> = { https: "http", "path/posix": "path", sys: "util" };

const REQUESTS = "use fetch";
/** The modules that cannot work, and what to do instead. */
const ADVICE: Record<string, string> = {
  fs: "it has no files; import data as JSON, and keep state in an entity",
  http: REQUESTS,
  https: REQUESTS,
  http2: REQUESTS,
  net: `it has no sockets; ${REQUESTS}`,
  tls: `it has no sockets; ${REQUESTS}`,
  dgram: `it has no sockets; ${REQUESTS}`,
  dns: `the host resolves names; ${REQUESTS}`,
  child_process: "it has no processes; call another function, or a service with fetch",
  cluster: "it has no processes; the host runs many instances",
  readline: "it has no terminal and no files; split the text at its line ends",
  vm: "use `new Function`",
};

/** Packages read these while they are loaded. */
const CONSTANTS = new Set(["constants", "METHODS", "STATUS_CODES"]);

const fileOf = (name: string): string => join(FOLDER, `${(FILES[name] ?? name).replace("/", "-")}.js`);
const adviceOn = (name: string): string | undefined => ADVICE[name.split("/")[0]!];
export const isAvailable = (name: string): boolean => existsSync(fileOf(name)) && !adviceOn(name);

export function builtins(): Plugin {
  return {
    name: "builtins",
    setup(build) {
      build.initialOptions.metafile = true;
      build.onResolve({ filter: /^(node:)?[a-z_][a-z_0-9]*(\/[a-z]*)?$/ }, async (request) => {
        // With a slash, a package asks for npm's copy of a module. Two classes `Buffer` would not know each other's objects.
        const wanted = request.path.replace(/^(buffer|events|process|string_decoder)\/$/, "$1");
        const name = wanted.replace(/^node:/, "");
        if (request.pluginData === NAMESPACE || !isBuiltin(wanted) || (await isReplaced(build, request, name))) return undefined;
        return { path: request.kind === "require-call" ? name + BY_REQUIRE : name, namespace: NAMESPACE, sideEffects: false };
      });
      build.onLoad({ filter: /./, namespace: NAMESPACE }, ({ path }) => ({
        contents: path.endsWith(BY_REQUIRE) ? `import whole from "node:${path.slice(0, -BY_REQUIRE.length)}"; module.exports = whole;` : completionOf(path),
        resolveDir: FOLDER,
      }));
      build.onEnd(({ metafile }) => ({ warnings: metafile ? importWarnings(metafile) : [] }));
    },
  };
}

/** Whether the `browser` field of the importer does without a module, or an installed package stands in for one that cannot work. */
async function isReplaced(build: PluginBuild, { path, importer, kind, resolveDir, namespace }: OnResolveArgs, name: string): Promise<boolean> {
  if (namespace !== "file" || path.startsWith("node:")) return false;
  const found = await build.resolve(path, { importer, kind, resolveDir, namespace, pluginData: NAMESPACE });
  // What the field sets to `false` resolves to no file.
  return found.errors.length === 0 && (!isAvailable(name) || !existsSync(found.path));
}

/** Each pass of the bundler asks again. */
const completions = new Map<string, string>();

function completionOf(name: string): string {
  if (!completions.has(name)) completions.set(name, completion(name));
  return completions.get(name)!;
}

/** The source of a module with all the exports that Node.js has. */
function completion(name: string): string {
  const file = fileOf(name);
  const own = existsSync(file) ? exportsOf(file) : undefined;
  const real = createRequire(import.meta.url)(`node:${name}`) as Record<string, unknown>;
  const others = Object.entries(Object.getOwnPropertyDescriptors(real)).flatMap(([key, { enumerable, value }]) => {
    if (!enumerable || own?.has(key) || !/^[a-zA-Z]\w*$/.test(key)) return [];
    const named = JSON.stringify([`${name}.${key}`, adviceOn(name)].filter(Boolean)).slice(1, -1);
    if (CONSTANTS.has(key) || typeof value === "number") return [[key, JSON.stringify(real[key])]];
    // A getter may load further modules of Node.js, or print that it is deprecated.
    if (key === "promises" || (value && typeof value === "object")) return [[key, `/* @__PURE__ */ missingGroup(${named})`]];
    return typeof value === "function" || (value === undefined && name !== "process") ? [[key, `/* @__PURE__ */ missing(${named})`]] : [];
  });
  // The build's warnings know a module by the name of this variable.
  const whole = name === "process" ? name : `$module_${name.replace("/", "_")}`;
  return `import { completed, missing, missingGroup } from "./missing.js";
${own ? `import own from ${JSON.stringify(file)}; export * from ${JSON.stringify(file)};` : "const own = {};"}
${others.map(([key, value]) => `const $${key} = ${value}; export { $${key} as ${key} };`).join("\n")}
const ${whole} = /* @__PURE__ */ completed(own, { ${others.map(([key]) => `${key}: $${key}`).join()} });
export { ${whole} as default };`;
}

function exportsOf(file: string): Set<string> {
  const { body } = parse(readFileSync(file, "utf8"), { ecmaVersion: "latest", sourceType: "module" });
  const declared = body.flatMap((node): AnyNode[] => {
    if (node.type !== "ExportNamedDeclaration") return [];
    const { declaration, specifiers } = node;
    if (!declaration) return specifiers.map(({ exported }) => exported);
    return declaration.type === "VariableDeclaration" ? declaration.declarations.map(({ id }) => id) : [declaration.id];
  });
  return new Set(declared.flatMap((pattern) => [...within(pattern)].flatMap((node) => (node.type === "Identifier" ? [node.name] : []))));
}

/** Each import of a module of Node.js, with its file. */
export function builtinImports({ inputs }: Metafile): string[] {
  return Object.entries(inputs).flatMap(([file, { imports }]) => imports.flatMap(({ path }) => (path.startsWith(`${NAMESPACE}:`) ? [`${file} ${path}`] : [])));
}

/** The modules that a bundle imports and that cannot work. */
export function unavailableModules({ inputs }: Metafile): string[] {
  const modules = Object.keys(inputs).filter((path) => path.startsWith(`${NAMESPACE}:`) && !path.endsWith(BY_REQUIRE));
  return modules.filter((path) => !isAvailable(path.slice(NAMESPACE.length + 1)));
}

/** One for each file in the bundle that imports a module that cannot work. */
function importWarnings({ inputs, outputs }: Metafile): PartialMessage[] {
  const isBundled = (file: string): boolean => Object.values(outputs).some((output) => output.inputs[file]?.bytesInOutput);
  const importedByCode = new Set<string>();
  for (const [file, { imports }] of Object.entries(inputs)) {
    if (isBundled(file) && !file.startsWith(`${NAMESPACE}:`)) for (const { path } of imports) importedByCode.add(path);
  }
  const texts = Object.entries(inputs).flatMap(([file, { imports }]) =>
    imports.flatMap(({ path }) => {
      if (!path.startsWith(`${NAMESPACE}:`) || file.startsWith(`${NAMESPACE}:`) || !isBundled(path)) return [];
      // A file that only exports the module again leaves no code.
      if (!isBundled(file) && importedByCode.has(path)) return [];
      const name = path.slice(NAMESPACE.length + 1).replace(BY_REQUIRE, "");
      const advice = adviceOn(name);
      return isAvailable(name) ? [] : [`${file} imports node:${name}, whose functions throw in a function${advice ? `: ${advice}` : ""}`];
    }),
  );
  return [...new Set(texts)].sort().map((text) => ({ text, pluginName: "builtins" }));
}

/** Packages look for optional variables, and rightly find none. The project's own code would miss its settings. */
export function environmentWarnings(tree: AnyNode, sources: Sources): string[] {
  // The bundler may add a number to a name. `processEnv` is the export `env` of `node:process`.
  const isNamed = (node: AnyNode, name: RegExp): boolean => {
    const last = node.type === "MemberExpression" ? node.property : node;
    return last.type === "Identifier" && name.test(last.name);
  };
  const isEnvironment = (node: AnyNode): boolean =>
    node.type === "MemberExpression" ? isNamed(node, /^env$/) && isNamed(node.object, /^process\d*$/) : isNamed(node, /^processEnv\d*$/);
  const places = new Set<string | undefined>();
  const asksForMode = (node: AnyNode): boolean => node.type === "MemberExpression" && isNamed(node, /^NODE_ENV$/);
  const isSkipped = (node: AnyNode): boolean => !sources.hasOwnCode(node) || asksForMode(node);
  for (const node of within(tree, isSkipped)) if (isEnvironment(node)) places.add(sources.placeOf(node));
  places.delete(undefined);
  return [...places].sort().map((place) => `${place}: process.env has only NODE_ENV in a function; use ctx.setting("NAME") or ctx.secret("NAME")`);
}
