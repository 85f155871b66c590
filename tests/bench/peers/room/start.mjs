// workerd with a room of cursors.

import { fileURLToPath } from "node:url";
import { serve } from "../workerd/start.mjs";

/** @param {string} dataDir */
export function start(dataDir) {
  return serve(fileURLToPath(new URL("config.capnp", import.meta.url)), dataDir);
}
