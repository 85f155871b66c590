// Starts a server that the benchmark compares Stead with, prints how to call it, and stops it when stdin closes.

import { resolve } from "node:path";
import { stop } from "./processes.mjs";

const [name, dataDir, postgresUrl] = process.argv.slice(2);
if (!["pg", "workerd", "hono", "restate"].includes(name) || !dataDir || (name === "pg" && !postgresUrl)) {
  console.error("usage: node serve.mjs pg DATA_DIR POSTGRES_URL | workerd DATA_DIR | hono DATA_DIR | restate DATA_DIR");
  process.exit(2);
}

process.stdin.on("end", () => stop(0)).resume();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => stop(0));

try {
  const { start } = await import(`./${name}/start.mjs`);
  console.log(JSON.stringify(await start(resolve(dataDir), postgresUrl)));
} catch (error) {
  console.error(error);
  await stop(1);
}
