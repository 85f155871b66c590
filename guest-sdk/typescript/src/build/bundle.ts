// Joins the user's code, its packages and the SDK to one script that QuickJS evaluates.

import type { AnyNode } from "acorn";
import type { BuildFailure, Message, Plugin } from "esbuild";
import type { Positions } from "../guest/stack.js";
import type { Provided } from "../platform/provided.js";
import { absenceWarnings } from "./absent.js";
import { builtins, environmentWarnings } from "./builtins.js";
import { classNames } from "./class-names.js";
import { Failure } from "./failure.js";
import { isNeeded, PLATFORM_MODULE, platform, readParts, warnings } from "./platform.js";
import type { Project } from "./project.js";
import { references } from "./references.js";
import { buildScript } from "./resolution.js";
import { scripts } from "./script.js";
import { Sources } from "./sources.js";
import { treeOf } from "./syntax.js";

export interface Bundle {
  code: string;
  tree: AnyNode;
  sources: Sources;
  positions: Positions;
  warnings: string[];
  parts: Provided[];
}

/** `expected` parts of the platform are included in any case, which saves the passes that would find them. */
export async function bundle(project: Project, expected: readonly Provided[] = []): Promise<Bundle> {
  const parts = await readParts();
  const chosen = new Set(expected);
  /** Adds the parts to which an entry and the chosen ones refer. */
  const pass = async (entry: string) => {
    const joined = await join(project, entry, platform(parts, chosen));
    const tree = treeOf(joined.code);
    const found = references(tree, (node) => joined.sources.ownerOf(node));
    const before = chosen.size;
    for (const part of parts) if (isNeeded(part, found)) chosen.add(part);
    return { ...joined, tree, found, isComplete: chosen.size === before };
  };
  for (;;) {
    const { code, tree, sources, said, found, isComplete } = await pass(entryOf(project));
    if (isComplete) {
      const positions = sources.positions();
      const all = [...said, ...environmentWarnings(tree, positions), ...warnings(parts, found), ...absenceWarnings(tree, sources)];
      return { code, tree, sources, positions, warnings: all, parts: [...chosen] };
    }
    // Parts refer to further ones. To find those needs none of the project's packages, which may be megabytes.
    while (!(await pass(`import "${PLATFORM_MODULE}";`)).isComplete);
  }
}

function entryOf(project: Project): string {
  return `import "@stead/sdk/guest/prelude";
import "${PLATFORM_MODULE}";
import { serve } from "@stead/sdk/guest";
import * as entry from ${JSON.stringify(`./${project.entry}`)};
serve(entry.default);`;
}

/** `said` are the warnings of our plugins. */
async function join(project: Project, contents: string, platform: Plugin): Promise<{ code: string; sources: Sources; said: string[] }> {
  const result = await buildScript({
    stdin: { contents, resolveDir: project.dir, sourcefile: "stead:entry" },
    absWorkingDir: project.dir,
    bundle: true,
    outdir: "out",
    target: "es2023",
    minifySyntax: true,
    minifyWhitespace: true,
    charset: "utf8",
    legalComments: "none",
    sourcemap: "external",
    sourcesContent: false,
    logLevel: "silent",
    plugins: [platform, scripts(project), builtins(), classNames()],
  }).catch((error: unknown) => {
    throw error instanceof Error && "errors" in error ? new Failure((error as BuildFailure).errors.map(sentence).join("\n")) : error;
  });
  const file = (ending: string) => result.outputFiles.find(({ path }) => path.endsWith(ending))!.text;
  const said = result.warnings.filter(({ pluginName }) => pluginName).map(sentence);
  return { code: file(".js"), sources: new Sources(project, JSON.parse(file(".js.map"))), said };
}

function sentence({ text, location }: Message): string {
  const place = location ? `${location.file}:${location.line}:${location.column + 1}: ` : "";
  const missing = /^Could not resolve "(.*)"$/.exec(text)?.[1];
  // esbuild stumbles over the mark, or over the first zero.
  if (location?.line === 1 && location.lineText.includes("\0")) return `${location.file} is saved as UTF-16; save it as UTF-8`;
  if (!missing) return `${place}${text}`;
  if (/^(\.|\/)/.test(missing)) return `${place}there is no file "${missing}"`;
  if (missing.startsWith("node:")) return `${place}a function has no module "${missing}"`;
  return `${place}the package "${missing}" is not installed; run \`npm install ${missing}\``;
}
