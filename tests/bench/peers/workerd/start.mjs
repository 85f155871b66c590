// workerd with Durable Objects on the local disk.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { ROUTES } from "../cart.mjs";
import { supervise } from "../processes.mjs";

/** @param {string} dataDir */
export function start(dataDir) {
  return serve(fileURLToPath(new URL("config.capnp", import.meta.url)), dataDir);
}

/**
 * @param {string} config
 * @param {string} dataDir
 */
export async function serve(config, dataDir) {
  const { default: binary, version } = createRequire(import.meta.url)("workerd");
  const args = ["serve", config, `--directory-path=data=${dataDir}`, "--control-fd=3"];
  const child = supervise(spawn(binary, args, { env: {}, stdio: ["ignore", 2, 2, "pipe"] }));
  const control = /** @type {import("node:stream").Readable} */ (child.stdio[3]);
  const [line] = await once(createInterface(control), "line");
  return { address: `127.0.0.1:${JSON.parse(line).port}`, version: `workerd ${version}`, ...ROUTES };
}
