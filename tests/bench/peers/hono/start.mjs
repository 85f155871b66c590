// workerd with its usual configuration, and the bundled Hono app in place of its worker.

import { cp } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { serve } from "../workerd/start.mjs";

/** @param {string} dataDir */
export async function start(dataDir) {
  for (const file of ["cart.mjs", "workerd/config.capnp"]) await cp(new URL(`../${file}`, import.meta.url), join(dataDir, file));
  await build({
    entryPoints: [fileURLToPath(new URL("worker.mjs", import.meta.url))],
    outfile: join(dataDir, "workerd/worker.mjs"),
    bundle: true,
    format: "esm",
    external: ["cloudflare:workers"],
  });
  return serve(join(dataDir, "workerd/config.capnp"), dataDir);
}
