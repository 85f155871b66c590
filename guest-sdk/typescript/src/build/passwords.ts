// Has the packages `bcryptjs` and `argon2` compute in `libraries/crypto`. They keep their own interfaces, checks and formats.

import { readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import type { OnLoadResult, Plugin } from "esbuild";

const required = (name: string): string => `require(${JSON.stringify(fileURLToPath(new URL(`../platform/passwords/${name}.js`, import.meta.url)))})`;

/** From the head of the function with the inner loop of bcryptjs to the end of its checks. */
const BCRYPT_LOOP = /(function _crypt\(([\w, ]+)\) \{[^]*?)rounds = \(1 << rounds\) >>> 0;/;
const ARGON2_ADDON = /require\(["']node-gyp-build["']\)/;
const BCRYPT_ADDON = /node_modules[\\/]bcrypt[\\/]bcrypt\.js$/;
const UNUSABLE = "stead-addon";

export function passwords(): Plugin {
  return {
    name: "passwords",
    setup(build) {
      build.onLoad({ filter: /node_modules[\\/]bcrypt(js)?[\\/].*\.[cm]?js$/ }, ({ path }) =>
        changed(path, BCRYPT_LOOP, "bcryptjs@3.0.3", (_, head, values) => `${head}return ${required("bcrypt")}.crypt(${values});`),
      );
      build.onLoad({ filter: /node_modules[\\/]argon2[\\/]argon2\.[cm]?js$/ }, ({ path }) =>
        changed(path, ARGON2_ADDON, "argon2@0.45.2", () => `(() => ${required("argon2")})`),
      );
      // These fail only when they are loaded, because a package may try one and then do without it.
      build.onResolve({ filter: /^(bcrypt|@node-rs\/(bcrypt|argon2))$/ }, async ({ path, kind, resolveDir, pluginData }) => {
        if (pluginData === UNUSABLE) return undefined;
        // A project may have installed another package under this name, as with `bcrypt@npm:bcryptjs`.
        const file = path === "bcrypt" && (await build.resolve(path, { kind, resolveDir, pluginData: UNUSABLE })).path;
        return file && !BCRYPT_ADDON.test(file) ? undefined : { path, namespace: UNUSABLE };
      });
      build.onLoad({ filter: /./, namespace: UNUSABLE }, ({ path }) => {
        const other = path.endsWith("bcrypt") ? "bcryptjs" : "argon2";
        const text = `${path} is a native addon; import ${other} instead, which takes the same hashes and runs as compiled code`;
        return { contents: `module.exports = {}; throw new Error(${JSON.stringify(text)});` };
      });
    },
  };
}

async function changed(path: string, place: RegExp, known: string, change: (...groups: string[]) => string): Promise<OnLoadResult> {
  const contents = await readFile(path, "utf8");
  if (place.test(contents)) return { contents: contents.replace(place, change) };
  return { contents, warnings: [{ text: `${path} cannot use the SDK's compiled code, so it is very slow or fails; run \`npm install ${known}\`` }] };
}
