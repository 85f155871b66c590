// Starts a server that the benchmark compares Stead with, prints how to call it, and stops it when stdin closes.

import { resolve } from "node:path";
import { stop } from "./processes.mjs";

const ON_POSTGRES = ["pg", "pekko"];
const OTHERS = ["workerd", "hono", "room", "restate", "compute", "compute-python"];

const [name, dataDir, postgresUrl] = process.argv.slice(2);
if (!dataDir || !(postgresUrl ? ON_POSTGRES : OTHERS).includes(name)) {
  console.error(`usage: node serve.mjs ${ON_POSTGRES.join("|")} DATA_DIR POSTGRES_URL`);
  console.error(`   or: node serve.mjs ${OTHERS.join("|")} DATA_DIR`);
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
