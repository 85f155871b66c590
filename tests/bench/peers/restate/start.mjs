// A single node of Restate, and the service that it calls.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { availableParallelism } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { forkForEachCore, supervise } from "../processes.mjs";

const START_TIMEOUT_MS = 120_000;

/** @param {string} dataDir */
export async function start(dataDir) {
  const require = createRequire(import.meta.url);
  // The package's own command is a wrapper, whose child would survive SIGKILL.
  const binary = require.resolve(`@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`);
  const { version } = require("@restatedev/restate-server/package.json");

  // By default, the SDK logs each invocation.
  const service = await forkForEachCore(new URL("service.mjs", import.meta.url), { RESTATE_LOGGING: "ERROR" });
  const [fabric, admin, ingress] = await freeAddresses(3);
  const env = {
    PATH: process.env.PATH,
    RESTATE_DISABLE_TELEMETRY: "true",
    RESTATE_BASE_DIR: dataDir,
    RESTATE_LOG_FILTER: "error,octocrab=off",
    RESTATE_LISTEN_MODE: "tcp",
    RESTATE_BIND_IP: "127.0.0.1",
    RESTATE_ADVERTISED_HOST: "127.0.0.1",
    RESTATE_BIND_ADDRESS: fabric,
    RESTATE_ADMIN__BIND_ADDRESS: admin,
    RESTATE_ADMIN__DISABLE_WEB_UI: "true",
    RESTATE_INGRESS__BIND_ADDRESS: ingress,
    // The default of 24 suits a cluster. On one node it splits the log into small batches.
    RESTATE_DEFAULT_NUM_PARTITIONS: String(availableParallelism()),
    // By default, Restate keeps the journal of each finished invocation for a day. Idempotency keys do not need it.
    RESTATE_DEFAULT_JOURNAL_RETENTION: "0s",
  };
  // At each start Restate asks GitHub for its latest release, and no setting stops that. So it runs without DNS.
  const resolver = fileURLToPath(new URL("resolv.conf", import.meta.url));
  const script = 'mount --bind "$0" /etc/resolv.conf && exec "$1" --no-logo';
  const args = ["--map-root-user", "--mount", "sh", "-c", script, resolver, binary];
  supervise(spawn("unshare", args, { env, stdio: ["ignore", 2, 2] }));

  await fetchUntilOk(`http://${admin}/deployments`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ uri: `http://127.0.0.1:${service}` }),
  });
  // Partitions start one by one. This many carts almost certainly reach all of them.
  for (let i = 0; i < 16 * availableParallelism(); i++) await fetchUntilOk(`http://${ingress}/cart/ready-${i}/get`);

  return {
    address: ingress,
    version: `Restate ${version}`,
    read: { method: "GET", path: "/cart/{id}/get" },
    write: { method: "POST", path: "/cart/{id}/add" },
  };
}

/** @param {number} count */
async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => /** @type {import("node:net").AddressInfo} */ (server.address()).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports.map((port) => `127.0.0.1:${port}`);
}

/**
 * @param {string} url
 * @param {RequestInit} [options]
 */
async function fetchUntilOk(url, options) {
  const signal = AbortSignal.timeout(START_TIMEOUT_MS);
  let cause;
  while (!signal.aborted) {
    try {
      const response = await fetch(url, { ...options, signal });
      cause = await response.text();
      if (response.ok) return;
    } catch (error) {
      if (!signal.aborted) cause = error;
    }
    await sleep(100);
  }
  throw new Error(`${url} did not succeed within ${START_TIMEOUT_MS} ms`, { cause });
}
