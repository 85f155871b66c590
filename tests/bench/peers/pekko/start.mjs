// Apache Pekko with its JDBC journal in PostgreSQL. `cargo xtask bench --peers` fetches the jars.

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { ROUTES } from "../cart.mjs";
import { listening } from "../processes.mjs";

/** For throughput, at the cost of memory. */
const JVM_OPTIONS = ["-XX:+UseParallelGC", "-Xms2g", "-Xmx4g"];

/**
 * @param {string} dataDir
 * @param {string} url
 */
export async function start(dataDir, url) {
  const cwd = fileURLToPath(new URL(".", import.meta.url));
  // Jackson needs the names of parameters.
  execFileSync("javac", ["-parameters", "-cp", "jars/*", "-d", dataDir, "Cart.java", "Server.java"], { cwd });
  const { host, pathname, username } = new URL(url);
  const JDBC_URL = `jdbc:postgresql://${host}${pathname}?user=${username}&reWriteBatchedInserts=true`;
  const args = [...JVM_OPTIONS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", `${dataDir}:.:jars/*`, "Server"];
  return { ...(await listening("java", args, { cwd, env: { ...process.env, JDBC_URL } })), ...ROUTES };
}
