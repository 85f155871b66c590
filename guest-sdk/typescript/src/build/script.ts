// `import script from "../web/page.ts?script"`: code for a browser as a string, so that an action can serve it.

import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { type BuildContext, type BuildFailure, context, type OnLoadResult, type Plugin } from "esbuild";
import type { Project } from "./project.js";
import { freshJsx } from "./resolution.js";
import { compilerOf, withPlainPlaces } from "./typecheck.js";
import { WarmTypes } from "./warm-types.js";

const SUFFIX = "?script";

interface PageTools {
  bundler: Promise<BuildContext<{ write: false }>>;
  types: WarmTypes | undefined;
}

/** Builds each script once for all passes of a bundle, and keeps its tools for the next bundle. */
export class PageScripts {
  private readonly tools = new Map<string, PageTools>();
  private readonly results = new Map<string, Promise<OnLoadResult>>();

  constructor(private readonly keepsCompiler: boolean) {}

  forgetResults(): void {
    this.results.clear();
  }

  load(project: Project, file: string): Promise<OnLoadResult> {
    if (!this.results.has(file)) this.results.set(file, this.build(project, file));
    return this.results.get(file)!;
  }

  async end(): Promise<void> {
    for (const { bundler, types } of this.tools.values()) {
      types?.end();
      await (await bundler).dispose();
    }
  }

  private async build(project: Project, file: string): Promise<OnLoadResult> {
    if (!this.tools.has(file)) {
      this.tools.set(file, { bundler: bundlerOf(project, file), types: this.keepsCompiler ? new WarmTypes(project.dir) : undefined });
    }
    const { bundler, types } = this.tools.get(file)!;
    const [bundled, faults] = await Promise.all([bundleScript(bundler), typeFaults(project, file, types)]);
    return faults && !bundled.errors ? { errors: [{ text: faults }] } : bundled;
  }
}

export function scripts(project: Project, pages: PageScripts): Plugin {
  return {
    name: "script",
    setup(module) {
      module.onResolve({ filter: /^@stead\/sdk\/(client|react)$/ }, ({ path }) => ({
        errors: [{ text: `${path} is for browsers and Node.js; use ctx.call in a function, and import the code of a page as "FILE${SUFFIX}"` }],
      }));
      module.onResolve({ filter: /\?script$/ }, async ({ path, kind, resolveDir }) => {
        const found = await module.resolve(path.slice(0, -SUFFIX.length), { kind, resolveDir });
        // Without a result, esbuild says which import has no file.
        return found.errors.length > 0 ? undefined : { path: found.path, suffix: SUFFIX, namespace: "stead" };
      });
      module.onLoad({ filter: /./, namespace: "stead" }, ({ path }) => pages.load(project, path));
    },
  };
}

function bundlerOf(project: Project, file: string): PageTools["bundler"] {
  return context({
    entryPoints: [file],
    absWorkingDir: project.dir,
    bundle: true,
    write: false,
    format: "esm",
    platform: "browser",
    target: "es2022",
    jsx: "automatic",
    minify: true,
    logLevel: "silent",
    plugins: [freshJsx()],
  });
}

async function bundleScript(bundler: PageTools["bundler"]): Promise<OnLoadResult> {
  try {
    // esbuild escapes `</script`, and what is not ASCII.
    const { outputFiles } = await (await bundler).rebuild();
    return { contents: outputFiles.map(({ text }) => text).join(""), loader: "text" };
  } catch (error) {
    if (error instanceof Error && "errors" in error) return { errors: (error as BuildFailure).errors };
    throw error;
  }
}

/** The project's own check does not know the DOM. A tsconfig.json beside the script takes the place of the default. */
async function typeFaults({ dir }: Project, file: string, warm: WarmTypes | undefined): Promise<string> {
  const compiler = existsSync(join(dir, "tsconfig.json")) && /\.[cm]?tsx?$/.test(file) && compilerOf(dir);
  if (!compiler) return "";
  const own = join(dirname(file), "tsconfig.json");
  // In the project, where the SDK's settings are found. `stead dev` does not look into such a folder.
  const temporary = dirname(file) !== dir && existsSync(own) ? undefined : mkdtempSync(join(dir, ".stead-script-"));
  const settings = temporary ? join(temporary, "tsconfig.json") : own;
  try {
    if (temporary) {
      const compilerOptions = { lib: ["es2023", "dom", "dom.iterable"], types: ["@stead/sdk/script"], module: "preserve", jsx: "react-jsx" };
      writeFileSync(settings, JSON.stringify({ extends: "@stead/sdk/tsconfig.json", compilerOptions, files: [file] }));
    }
    if (await warm?.isClean(settings)) return "";
    const options = [compiler, "--noEmit", "--pretty", "false", "--project", settings];
    return await promisify(execFile)(process.execPath, options, { cwd: dir }).then(
      () => "",
      ({ stdout, stderr, message }) => withPlainPlaces(stdout + stderr || message),
    );
  } finally {
    if (temporary) rmSync(temporary, { recursive: true });
  }
}
