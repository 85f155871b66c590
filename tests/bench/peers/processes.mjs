// The child processes of a peer. If one of them ends, all end.

import { spawn } from "node:child_process";
import cluster from "node:cluster";
import { once } from "node:events";
import { availableParallelism } from "node:os";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

/** @import { ChildProcess } from "node:child_process" */

/** @type {Set<ChildProcess>} */
const children = new Set();
let isStopping = false;

/** @param {ChildProcess} child */
export function supervise(child) {
  /** @param {unknown} cause */
  const ended = (cause) => {
    children.delete(child);
    if (isStopping) return;
    console.error(`${child.spawnargs.join(" ")} ended: ${cause}`);
    stop(1);
  };
  children.add(child);
  return child.on("error", ended).on("exit", (code, signal) => ended(signal ?? code));
}

/**
 * Runs a server that prints a line with its port and its version when it is ready.
 * @param {string} program
 * @param {string[]} args
 * @param {import("node:child_process").SpawnOptions} options
 */
export async function listening(program, args, options) {
  const child = supervise(spawn(program, args, { ...options, stdio: ["ignore", "pipe", 2] }));
  const [line] = await once(createInterface(child.stdout), "line");
  const [port, ...version] = line.split(" ");
  return { address: `127.0.0.1:${port}`, version: version.join(" ") };
}

/**
 * Runs a server once for each core, and returns the port that the processes share.
 * @param {URL} script
 * @param {Record<string, string>} env
 * @returns {Promise<number>}
 */
export async function forkForEachCore(script, env) {
  cluster.setupPrimary({ exec: fileURLToPath(script), args: [], stdio: ["ignore", 2, 2, "ipc"] });
  const fork = () => cluster.fork({ NODE_ENV: "production", ...env });
  const workers = Array.from({ length: availableParallelism() }, fork);
  for (const worker of workers) supervise(worker.process);
  const [[{ port }]] = await Promise.all(workers.map((worker) => once(worker, "listening")));
  return port;
}

/** @param {number} code */
export async function stop(code) {
  if (isStopping) return;
  isStopping = true;
  const exits = [...children].map((child) => once(child, "exit"));
  // The benchmark discards the data, and after SIGTERM workerd would wait for its open connections.
  for (const child of children) child.kill("SIGKILL");
  await Promise.allSettled(exits);
  process.exit(code);
}
