// Node with PostgreSQL.

import pg from "pg";
import { ROUTES } from "../cart.mjs";
import { forkForEachCore } from "../processes.mjs";

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS items (
    cart text COLLATE "C",
    product text COLLATE "C",
    name text NOT NULL,
    quantity integer NOT NULL CHECK (quantity > 0),
    PRIMARY KEY (cart, product)
  );
  CREATE TABLE IF NOT EXISTS accounts (id text COLLATE "C" PRIMARY KEY, amount integer NOT NULL CHECK (amount >= 0));
  CREATE TABLE IF NOT EXISTS transfers (
    source text COLLATE "C",
    key text COLLATE "C",
    target text NOT NULL,
    amount integer NOT NULL,
    PRIMARY KEY (source, key)
  );
  CREATE TABLE IF NOT EXISTS idempotency_keys (cart text COLLATE "C", key text COLLATE "C", PRIMARY KEY (cart, key))`;

/**
 * @param {string} _dataDir
 * @param {string} url
 */
export async function start(_dataDir, url) {
  const client = new pg.Client(url);
  await client.connect();
  /** @param {string} name */
  const setting = async (name) => (await client.query(`SHOW ${name}`)).rows[0][name];
  for (const name of ["fsync", "synchronous_commit"]) {
    if ((await setting(name)) === "off") throw new Error(`PostgreSQL has ${name} off; turn it on`);
  }
  await client.query(SCHEMA);
  const [postgres] = (await setting("server_version")).split(" ");
  await client.end();

  const port = await forkForEachCore(new URL("server.mjs", import.meta.url), { POSTGRES_URL: url });
  return { address: `127.0.0.1:${port}`, version: `Node.js ${process.versions.node}, PostgreSQL ${postgres}`, ...ROUTES };
}
