// Joins the user's code, its packages and the SDK to one script that QuickJS evaluates.

import { fileURLToPath } from "node:url";
import type { AnyNode } from "acorn";
import type { BuildFailure, Message, Metafile, Plugin } from "esbuild";
import type { Positions } from "../guest/stack.js";
import type { Provided } from "../platform/provided.js";
import { absences, absenceWarnings } from "./absent.js";
import { mayExportApp } from "./apps.js";
import { builtinImports, builtins, environmentWarnings, unavailableModules } from "./builtins.js";
import { classNames, withInsertions } from "./class-names.js";
import { cloudflare, CLOUDFLARE_NAMESPACE, exportWarnings } from "./cloudflare.js";
import { dataAdvice, dataFiles } from "./data-files.js";
import { Failure, ToolLost } from "./failure.js";
import { ended } from "./go-tools.js";
import { honoAdapter } from "./hono-adapter.js";
import { unawaitedWarnings, wrapperCalls } from "./lazy-modules.js";
import { passwords } from "./passwords.js";
import { isNeeded, missingGlobals, PLATFORM_MODULE, platform, readParts, warnings } from "./platform.js";
import type { Project } from "./project.js";
import { references, referencesOutsidePlatform } from "./references.js";
import { freshJsx, ScriptBuilder } from "./resolution.js";
import { PageScripts, scripts } from "./script.js";
import { type Insertion, Sources } from "./sources.js";
import { StatementCache } from "./statements.js";
import type { WasmFile } from "./wasm/file.js";
import { IMPORT_GLOBAL, readWasmFiles, wasmAdvice, wasmImports, wasmNames } from "./wasm/plugin.js";
import { WorkerdFiles } from "./workerd.js";

export interface Bundle {
  code: string;
  /** This and `sources` are of the code before its classes got their names back. */
  tree: AnyNode;
  sources: Sources;
  insertions: readonly Insertion[];
  positions: Positions;
  warnings: string[];
  wasm: WasmFile[];
}

/**
 * Bundles a project as often as it is asked. Each bundle makes the tree of the one before unusable.
 *
 * A later bundle begins with the parts of the platform that the last one needed, which saves the passes that would find them.
 * Parts refer to each other, so they cannot be dropped one by one: if any reason for a part is gone, all are chosen again.
 */
export class Bundler {
  readonly statements = new StatementCache();
  readonly workerd = new WorkerdFiles((project, file) => this.lacksOf(project, file));
  private readonly chosen = new Set<Provided>();
  /** By project and entry. */
  private readonly builders = new Map<string, ScriptBuilder>();
  private reasons = new Set<string>();
  private servesApps = false;
  private importsWasm = false;
  private readonly pages: PageScripts;

  constructor({ isStandby = false } = {}) {
    this.pages = new PageScripts(isStandby);
  }

  async bundle(project: Project): Promise<Bundle> {
    this.pages.forgetResults();
    this.workerd.beginBundle();
    const parts = await readParts();
    for (;;) {
      const { code, tree, sources, said, wasm, imports, found, isComplete } = await this.pass(project, parts, entryOf(project, this.servesApps, this.importsWasm));
      const hasApp = mayExportApp(tree, found, this.servesApps);
      const outside = referencesOutsidePlatform(tree, sources);
      const reasons = new Set([...imports, ...wasm, ...(hasApp ? ["app"] : [])]);
      for (const [number, part] of parts.entries()) {
        if (isNeeded(part, found)) reasons.add(`part ${number}`);
        if (isNeeded(part, outside)) reasons.add(`part ${number} from outside`);
      }
      if ([...this.reasons].some((reason) => !reasons.has(reason))) {
        this.forgetParts();
        continue;
      }
      if (!this.servesApps && hasApp) {
        this.servesApps = true;
      } else if (this.importsWasm !== wasm.length > 0) {
        this.importsWasm = !this.importsWasm;
      } else if (isComplete) {
        this.reasons = reasons;
        this.statements.forgetOthers();
        const insertions = [...withoutLookahead(code), ...classNames(tree, sources), ...wrapperCalls(tree, sources)];
        insertions.sort((one, other) => one.offset - other.offset);
        if (this.importsWasm) found.globals.delete("WebAssembly");
        const all = [...said, ...environmentWarnings(tree, sources), ...warnings(parts, found, tree), ...absenceWarnings(tree, sources)];
        all.push(...unawaitedWarnings(tree, sources));
        if (hasApp) all.push(...(await exportWarnings(project, tree, sources)));
        return { code: withInsertions(code, insertions), tree, sources, insertions, positions: sources.positions(insertions), warnings: all, wasm: readWasmFiles(project, wasm, code) };
      }
      // Parts refer to further ones. To find those needs none of the project's packages, which may be megabytes.
      const platformOnly = `import "${PLATFORM_MODULE}";${this.servesApps ? `${IMPORT_APPS} functionsOf();` : ""}`;
      while (!(await this.pass(project, parts, platformOnly)).isComplete);
    }
  }

  async end(): Promise<void> {
    await Promise.all(Array.from(this.builders.values(), (builder) => builder.end()));
    await this.pages.end();
  }

  private forgetParts(): void {
    this.reasons.clear();
    this.chosen.clear();
    this.servesApps = false;
    this.importsWasm = false;
  }

  private async lacksOf(project: Project, file: string): Promise<string[] | undefined> {
    const builder = builderOf(project, `import * as all from ${JSON.stringify(file)}; console.log(all);`, this.pages, []);
    try {
      const { code, sources, wasm, metafile } = await join(project, builder);
      const tree = new StatementCache().parse(code);
      const globals = missingGlobals(await readParts(), references(tree, sources)).map(([name]) => name);
      if (wasm.length > 0) globals.push("WebAssembly");
      const exports = [...absences(tree, sources).values()].flatMap((names) => [...names]);
      // A package looks for Cloudflare's bindings there.
      const bindings = Object.keys(metafile.inputs).filter((path) => path.startsWith(CLOUDFLARE_NAMESPACE));
      return [...globals, ...exports, ...bindings, ...unavailableModules(metafile), ...unresolvedImports(metafile)];
    } catch (error) {
      if (error instanceof Failure) return undefined;
      throw error;
    } finally {
      await builder.end();
    }
  }

  /** Adds the parts to which an entry and the chosen ones refer. */
  private async pass(project: Project, parts: readonly Provided[], entry: string) {
    const { chosen, builders } = this;
    const key = JSON.stringify([project, entry]);
    if (!builders.has(key)) builders.set(key, builderOf(project, entry, this.pages, [platform(parts, chosen), this.workerd.plugin(project)]));
    const joined = await join(project, builders.get(key)!);
    const tree = this.statements.parse(joined.code);
    const found = references(tree, joined.sources);
    const before = chosen.size;
    for (const part of parts) if (isNeeded(part, found)) chosen.add(part);
    return { ...joined, tree, found, isComplete: chosen.size === before };
  }
}

/** esbuild accepts them within a `try`. */
function unresolvedImports({ outputs }: Metafile): string[] {
  return Object.values(outputs).flatMap(({ imports }) => imports.map(({ path }) => path));
}

/** If an expression begins with a parenthesis, QuickJS first scans all of it in search of an arrow. After `void`, it does not. */
function withoutLookahead(code: string): Insertion[] {
  const head = /^("use strict";)?(?=\(\(\)=>\{)/.exec(code);
  return head ? [{ offset: head[0].length, text: "void" }] : [];
}

const IMPORT_APPS = 'import { functionsOf } from "@stead/sdk/guest/http";';
const OTHER_HANDLERS = JSON.stringify(fileURLToPath(new URL("../platform/http/other-handlers.js", import.meta.url)));
const CHECK_APPS = `import { warnOfOtherHandlers } from ${OTHER_HANDLERS}; warnOfOtherHandlers(entry.default);`;

function entryOf(project: Project, servesApps: boolean, importsWasm: boolean): string {
  return `import "@stead/sdk/guest/prelude";${importsWasm ? IMPORT_GLOBAL : ""}
import "${PLATFORM_MODULE}";
import { serve } from "@stead/sdk/guest";
import * as entry from ${JSON.stringify(`./${project.entry}`)};
${servesApps ? `${IMPORT_APPS} ${CHECK_APPS} serve(functionsOf(entry.default));` : "serve(entry.default);"}`;
}

function builderOf(project: Project, contents: string, pages: PageScripts, more: Plugin[]): ScriptBuilder {
  return new ScriptBuilder({
    stdin: { contents, resolveDir: project.dir, sourcefile: "stead:entry" },
    absWorkingDir: project.dir,
    bundle: true,
    conditions: project.conditions,
    define: { $project: JSON.stringify(project.name) },
    outdir: "out",
    target: "es2023",
    minifySyntax: true,
    minifyWhitespace: true,
    charset: "utf8",
    legalComments: "none",
    sourcemap: "external",
    sourcesContent: false,
    logLevel: "silent",
    plugins: [honoAdapter(), dataFiles(project), cloudflare(), wasmImports(project), builtins(), passwords(), ...more, scripts(project, pages), freshJsx()],
  });
}

/** `said` are the warnings of our plugins. */
async function join(project: Project, builder: ScriptBuilder): Promise<{ code: string; sources: Sources; said: string[]; wasm: string[]; imports: string[]; metafile: Metafile }> {
  const result = await builder.build().catch((error: unknown) => {
    if (error instanceof Error && error.message.startsWith("The service ")) throw new ToolLost(ended("esbuild", error.message));
    throw error instanceof Error && "errors" in error ? new Failure((error as BuildFailure).errors.map(sentence).join("\n")) : error;
  });
  const file = (ending: string) => result.outputFiles.find(({ path }) => path.endsWith(ending))!.text;
  const said = result.warnings.filter(({ pluginName }) => pluginName).map(sentence);
  const code = file(".js");
  return { code, sources: new Sources(project, code, JSON.parse(file(".js.map"))), said, wasm: wasmNames(result.metafile!), imports: builtinImports(result.metafile!), metafile: result.metafile! };
}

function sentence({ text, location }: Message): string {
  const place = location ? `${location.file}:${location.line}:${location.column + 1}: ` : "";
  const missing = /^Could not resolve "(.*)"$/.exec(text)?.[1];
  // esbuild stumbles over the mark, or over the first zero.
  if (location?.line === 1 && location.lineText.includes("\0")) return `${location.file} is saved as UTF-16; save it as UTF-8`;
  if (!missing) return `${place}${wasmAdvice(text) ?? dataAdvice(text) ?? text}`;
  if (/^(\.|\/)/.test(missing)) return `${place}there is no file "${missing}"`;
  if (/^(node|cloudflare):/.test(missing)) return `${place}a function has no module "${missing}"`;
  return `${place}the package "${missing}" is not installed; run \`npm install ${missing}\``;
}
