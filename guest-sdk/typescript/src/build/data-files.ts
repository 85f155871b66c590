// `import page from "./page.html"` gives a file's contents, with the endings of Cloudflare Workers and the suffix of Vite.

import { isUtf8 } from "node:buffer";
import { readFile } from "node:fs/promises";
import { join, relative } from "node:path";
import type { OnLoadResult, Plugin } from "esbuild";
import type { Project } from "./project.js";

const RAW = "?raw";
const NAMESPACE = "stead-text";
/** Such files were imported as modules before `?raw` had a meaning, and a project keeps its results. */
const MODULE = /\.([cm]?[jt]s|[jt]sx|json|module\.css)$/;
const FOR_THE_TEXT = `remove ${RAW}, and for the text add \`with { type: "text" }\``;

export function dataFiles({ dir }: Project): Plugin {
  return {
    name: "data",
    setup(build) {
      build.onResolve({ filter: /\?raw$/ }, async ({ path, kind, resolveDir, with: attributes }) => {
        if ("type" in attributes) return undefined;
        const found = await build.resolve(path.slice(0, -RAW.length), { kind, resolveDir });
        if (MODULE.test(found.path)) {
          const result = found.path.endsWith(".json") ? "gives the parsed JSON" : "is imported as code";
          const text = `${path} ${result}; ${FOR_THE_TEXT}`;
          return { path: found.path, suffix: RAW, warnings: [{ text }] };
        }
        // Without a result, esbuild says which import has no file.
        return found.namespace === "file" ? { path: relative(dir, found.path), namespace: NAMESPACE } : undefined;
      });
      build.onLoad({ filter: /./, namespace: NAMESPACE }, ({ path }) => asText(dir, join(dir, path)));
      build.onLoad({ filter: /./, namespace: "file" }, ({ path, with: attributes }) => {
        return attributes["type"] === "text" ? asText(dir, path) : undefined;
      });
      build.onLoad({ filter: /\.(html|txt|sql|bin)$/, namespace: "file" }, ({ path, with: attributes }) => {
        if ("type" in attributes) return undefined;
        return path.endsWith(".bin") ? asBuffer(path) : asText(dir, path);
      });
    },
  };
}

/** In place of esbuild's errors about a file that was meant as data. */
export function dataAdvice(error: string): string | undefined {
  const code = /^No matching export in "(.*\?raw)" for import "default"$/.exec(error)?.[1];
  if (code !== undefined) return `${code} is imported as code; ${FOR_THE_TEXT}`;
  const file = /^No loader is configured for ".*" files: (.*)$/.exec(error)?.[1];
  if (file === undefined) return undefined;
  return `${file} is not code; add ${RAW} to the import for its text, or give it the ending .bin for its bytes`;
}

async function asText(dir: string, file: string): Promise<OnLoadResult> {
  const contents = await readFile(file);
  const text = `${relative(dir, file)} is not UTF-8, so some of its characters are lost; save it as UTF-8`;
  // UTF-16 without a byte order mark can be valid UTF-8, with zeros between the letters.
  const isReadable = isUtf8(contents) && !contents.includes(0);
  return { contents, loader: "text", warnings: isReadable ? [] : [{ text }] };
}

async function asBuffer(file: string): Promise<OnLoadResult> {
  const bytes = `Uint8Array.fromBase64("${await readFile(file, "base64")}")`;
  return { contents: `export default /* @__PURE__ */ (() => ${bytes}.slice().buffer)();` };
}
