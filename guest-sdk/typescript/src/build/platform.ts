// Chooses the parts of `../platform` that a bundle needs, so that a module contains no others.

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { runInNewContext } from "node:vm";
import type { AnyNode } from "acorn";
import type { Plugin } from "esbuild";
import type { Provided } from "../platform/provided.js";
import { isOnlyTested } from "./absent.js";
import type { References } from "./references.js";

const PLATFORM = fileURLToPath(new URL("../platform", import.meta.url));

/** The entry of a bundle imports this before the user's code. */
export const PLATFORM_MODULE = "stead:platform";

export async function readParts(): Promise<Provided[]> {
  const lists = readdirSync(PLATFORM).sort().map((folder) => join(PLATFORM, folder, "provided.js")).filter(existsSync);
  const read = await Promise.all(lists.map((list) => import(pathToFileURL(list).href)));
  return read.flatMap(({ PROVIDED }) => PROVIDED as Provided[]);
}

export function isNeeded(part: Provided, found: References): boolean {
  const { globals = [], members = [], words = [] } = part;
  if (part.constructions && [...found.constructions].some((one) => part.constructions!.test(one))) return true;
  if (part.values?.some((name) => found.values.has(name))) return true;
  const isGlobal = (name: string): boolean => found.globals.has(name) || found.possibleGlobals.has(name);
  return globals.some(isGlobal) || members.some((name) => found.members.has(name)) || words.some((word) => found.words.has(word));
}

function sourceOf(all: readonly Provided[], chosen: ReadonlySet<Provided>): string {
  const parts = all.filter((part) => chosen.has(part));
  const loaders = parts.map(({ module, globals = [] }) => `[${JSON.stringify(globals)}, () => require(${JSON.stringify(`./${module}`)})]`);
  const others = all.flatMap((part) => (chosen.has(part) ? [] : (part.globals ?? [])));
  return `import { provide, withhold } from "../guest/globals.js";
withhold("${others.join(" ")}");
${parts.length > 0 ? `provide([${loaders.join()}]);` : ""}`;
}

/** Makes `PLATFORM_MODULE`, of the parts that are chosen when it is loaded. */
export function platform(all: readonly Provided[], chosen: ReadonlySet<Provided>): Plugin {
  return {
    name: "platform",
    setup(build) {
      build.onResolve({ filter: /^stead:platform$/ }, () => ({ path: "platform", namespace: "stead" }));
      build.onLoad({ filter: /^platform$/, namespace: "stead" }, () => ({ contents: sourceOf(all, chosen), resolveDir: PLATFORM }));
    },
  };
}

/** What servers have beyond the language. The build's own Node.js may be older than some of them. */
const OF_SERVERS = ["WebAssembly", "Atomics", "WebSocket", "EventSource", "BroadcastChannel", "Temporal", "require", "__dirname", "__filename"];

const OF_CLOUDFLARE = ["HTMLRewriter", "WebSocketPair", "caches", "FixedLengthStream", "IdentityTransformStream"];

/** The engine has these without a part. */
const OF_THE_ENGINE = ["console", "performance", "queueMicrotask", "atob", "btoa"];

const ONLY_WITH_FILES = 'has only if it imports a .wasm file; a package may do that with "stead": { "conditions": ["workerd"] } in package.json';

let ofTheLanguage: Set<string> | undefined;

/** The globals of Node.js or Cloudflare to which the code refers and which a function does not have, each with an owner. */
export function missingGlobals(all: readonly Provided[], found: References): [name: string, owner: string][] {
  const standard = (ofTheLanguage ??= new Set<string>(runInNewContext("Object.getOwnPropertyNames(globalThis)")));
  const ofNode = Object.getOwnPropertyNames(globalThis).filter((name) => !standard.has(name));
  const wanted = new Set([...ofNode, ...OF_SERVERS, ...OF_CLOUDFLARE]);
  const present = new Set([...OF_THE_ENGINE, ...all.flatMap(({ globals = [] }) => globals)]);
  return [...found.globals].filter(([name]) => wanted.has(name) && !present.has(name));
}

export function warnings(all: readonly Provided[], found: References, tree: AnyNode): string[] {
  // Packages name these to find out whether they run at Cloudflare.
  const isProbe = (name: string, owner: string): boolean => OF_CLOUDFLARE.includes(name) && owner.startsWith("the package ") && isOnlyTested(tree, name);
  return missingGlobals(all, found)
    .filter(([name, owner]) => !isProbe(name, owner))
    .map(([name, owner]) => `${owner} refers to ${name}, which a function ${name === "WebAssembly" ? ONLY_WITH_FILES : "does not have: using it throws a ReferenceError"}`)
    .sort();
}
