// One process of CPython with the workloads. `cargo xtask bench --compute` makes the virtual environment.

import { fileURLToPath } from "node:url";
import { listening } from "../processes.mjs";

export function start() {
  const cwd = fileURLToPath(new URL(".", import.meta.url));
  return listening("../venv/bin/python", ["server.py"], { cwd });
}
