// One process of Node.js with the workloads.

import { fileURLToPath } from "node:url";
import { listening } from "../processes.mjs";

export function start() {
  const server = fileURLToPath(new URL("server.mjs", import.meta.url));
  return listening(process.execPath, [server], { env: { NODE_ENV: "production" } });
}
