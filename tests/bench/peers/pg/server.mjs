// One process of the server: each request for a cart is one prepared statement.

import { createServer } from "node:http";
import { availableParallelism } from "node:os";
import pg from "pg";
import { cartId, INVALID, isValid } from "../cart.mjs";
import { ACCOUNTS, callAccount } from "./bank.mjs";

/** @import { IncomingMessage } from "node:http" */

/** Of all processes together. Commits that wait at the same time share a sync, so there are more than cores. */
const CONNECTIONS = 32;
const NUMERIC_VALUE_OUT_OF_RANGE = "22003";

const READ = `SELECT product AS "productId", name, quantity FROM items WHERE cart = $1 ORDER BY product`;
const OR_INCREASE = `
  ON CONFLICT (cart, product) DO UPDATE SET name = excluded.name, quantity = items.quantity + excluded.quantity`;
const ADD = `INSERT INTO items VALUES ($1, $2, $3, $4) ${OR_INCREASE}`;
const ADD_ONCE = `
  WITH new_key AS (INSERT INTO idempotency_keys VALUES ($1, $5) ON CONFLICT DO NOTHING RETURNING cart)
  INSERT INTO items SELECT cart, $2, $3, $4 FROM new_key ${OR_INCREASE}`;

const pool = new pg.Pool({
  connectionString: process.env.POSTGRES_URL,
  max: Math.ceil(CONNECTIONS / availableParallelism()),
  // A new connection would have to prepare the statements again.
  idleTimeoutMillis: 0,
});

/**
 * @param {IncomingMessage} request
 * @param {Buffer[]} chunks
 * @returns {Promise<[status: number, body: object]>}
 */
async function handle({ method, url = "", headers }, chunks) {
  if (url.startsWith(ACCOUNTS)) {
    const deal = JSON.parse(Buffer.concat(chunks).toString());
    return [200, await callAccount(pool, url.slice(ACCOUNTS.length), deal, headers["idempotency-key"])];
  }
  const id = cartId(method, url);
  if (!id) return [404, { message: "there is no such route" }];
  if (method === "GET") return [200, { items: (await pool.query({ name: "read", text: READ, values: [id] })).rows }];

  const item = JSON.parse(Buffer.concat(chunks).toString());
  if (!isValid(item)) return [400, { message: INVALID }];
  const values = [id, item.productId, item.name, item.quantity];
  const key = headers["idempotency-key"];
  if (key) await pool.query({ name: "add-once", text: ADD_ONCE, values: [...values, key] });
  else await pool.query({ name: "add", text: ADD, values });
  return [200, {}];
}

/**
 * @param {Error & {code?: string}} error
 * @returns {[status: number, body: object]}
 */
function failure(error) {
  if (error instanceof SyntaxError || error.code === NUMERIC_VALUE_OUT_OF_RANGE) return [400, { message: INVALID }];
  return [500, { message: error.message }];
}

// Without a timeout, the load generator's connections survive its pauses.
createServer({ keepAliveTimeout: 0 }, (request, response) => {
  /** @type {Buffer[]} */
  const chunks = [];
  request.on("data", (chunk) => chunks.push(chunk));
  request.on("end", async () => {
    const [status, body] = await handle(request, chunks).catch(failure);
    const text = JSON.stringify(body);
    response.writeHead(status, { "content-type": "application/json", "content-length": Buffer.byteLength(text) });
    response.end(text);
  });
}).listen(0, "127.0.0.1");
