// Has `env(c)` of `hono/adapter` return `c.env`. Hono does that only for Cloudflare's user agent, and else returns an
// empty object. To claim that user agent would change what other packages do.

import { readFile } from "node:fs/promises";
import type { Plugin } from "esbuild";

const ADAPTER = /node_modules[\\/]hono[\\/]dist[\\/](cjs[\\/])?helper[\\/]adapter[\\/]index\.js$/;
const UNKNOWN_RUNTIME = /(workerd: (\(\) => \w+\.env),[^]*?other: )\(\) => \(\{\}\)/;

export function honoAdapter(): Plugin {
  return {
    name: "hono-adapter",
    setup(build) {
      build.onLoad({ filter: ADAPTER }, async ({ path }) => {
        const contents = await readFile(path, "utf8");
        if (UNKNOWN_RUNTIME.test(contents)) return { contents: contents.replace(UNKNOWN_RUNTIME, "$1$2") };
        const text = "in this version of Hono, env(c) of hono/adapter may lack the settings and secrets; read c.env";
        return { contents, warnings: [{ text }] };
      });
    },
  };
}
