// Which files of a package a bundle gets, and what they see in place of their surroundings in Node.js.

import { readFile } from "node:fs/promises";
import { type BuildContext, type BuildFailure, type BuildOptions, type BuildResult, context, type Plugin } from "esbuild";

const RESOLUTION: BuildOptions = {
  // The files for browsers use `fetch` and `crypto.subtle`, where those for Node.js use sockets and files.
  platform: "browser",
  // `stead` selects the engine's codec, and `worker` the files that need no DOM. `workerd.ts` decides on those for `workerd`.
  // esbuild adds `module` only if it is given no conditions.
  conditions: ["stead", "worker", "module"],
  define: {
    "process.env.NODE_ENV": '"production"',
    "import.meta.url": '"file:///index.js"',
    "import.meta.filename": '"/index.js"',
    "import.meta.dirname": '"/"',
    __filename: '"/index.js"',
    __dirname: '"/"',
  },
  supported: { "import-meta": false, "dynamic-import": false },
};

export function withResolution(options: BuildOptions): BuildOptions {
  const conditions = [...RESOLUTION.conditions!, ...(options.conditions ?? [])];
  return { ...options, ...RESOLUTION, conditions, define: { ...options.define, ...RESOLUTION.define } };
}

/** esbuild allows a top-level `await` only in a module. This makes a script of it, which waits while it is loaded. */
const AWAITING: BuildOptions = {
  format: "esm",
  banner: { js: "{let $ended;(async()=>{'use strict';" },
  footer: {
    js: `})().then(()=>$ended=[],(error)=>$ended=[error]);$engine.runJobs();
if(!$ended)throw new Error("a top-level await waits for a timer or a request, but that code runs at the build; move it into an action");
if($ended.length)throw $ended[0]}`,
  },
};

/** esbuild keeps a parsed file even if `jsx` or `jsxImportSource` in tsconfig.json has changed. So such files differ in each build. */
export function freshJsx(): Plugin {
  let padding = "";
  return {
    name: "jsx",
    setup(build) {
      build.onEnd(() => void (padding += " "));
      build.onLoad({ filter: /\.[jt]sx$/, namespace: "file" }, async ({ path, with: attributes }) => {
        if (padding === "" || "type" in attributes) return undefined;
        return { contents: Buffer.concat([await readFile(path), Buffer.from(padding)]), loader: "default" };
      });
    },
  };
}

/** Bundles one entry, as often as it is asked. esbuild keeps the parsed files of packages, unless their package.json has a `type`. */
export class ScriptBuilder {
  private readonly options: BuildOptions;
  private readonly context: Promise<BuildContext<{ write: false }>>;
  private awaiting: Promise<BuildContext<{ write: false }>> | undefined;

  constructor(options: BuildOptions) {
    this.options = withResolution(options);
    this.context = context({ ...this.options, format: "iife", write: false });
  }

  async build(): Promise<BuildResult<{ write: false }>> {
    try {
      return await (await this.context).rebuild();
    } catch (error) {
      if (!(error as Partial<BuildFailure>).errors?.some(({ text }) => text.startsWith("Top-level await"))) throw error;
      this.awaiting ??= context({ ...this.options, ...AWAITING, write: false });
      return (await this.awaiting).rebuild();
    }
  }

  /** Until then, Node.js does not exit. */
  async end(): Promise<void> {
    await (await this.context).dispose();
    await (await this.awaiting)?.dispose();
  }
}
