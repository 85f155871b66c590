// The accounts of tests/guests/together. A transfer is one transaction of prepared statements.

/** @import { Pool } from "pg" */
/** @typedef {{id: string, amount: number, others: string[]}} Deal */

export const ACCOUNTS = "/together.v1.Accounts/";

const OPEN = "INSERT INTO accounts VALUES ($1, $2)";
const GET = "SELECT amount FROM accounts WHERE id = $1";
const RECORD = "INSERT INTO transfers VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING";
const CHANGE = "UPDATE accounts SET amount = amount + $2 WHERE id = $1";

/**
 * @param {Pool} pool
 * @param {string} method
 * @param {Deal} deal
 * @param {unknown} key
 * @returns {Promise<object>}
 */
export async function callAccount(pool, method, deal, key) {
  if (method === "Get") return (await pool.query(GET, [deal.id])).rows[0];
  if (method === "Add") await pool.query(OPEN, [deal.id, deal.amount]);
  else await transfer(pool, deal, key);
  return {};
}

/**
 * @param {Pool} pool
 * @param {Deal} deal
 * @param {unknown} key
 */
async function transfer(pool, { id, amount, others: [to] }, key) {
  const client = await pool.connect();
  try {
    await client.query("BEGIN");
    const { rowCount } = await client.query({ name: "record", text: RECORD, values: [id, key, to, amount] });
    // Rows are locked in the order of their ids, so opposite transfers do not deadlock.
    for (const account of rowCount ? [id, to].sort() : []) {
      await client.query({ name: "change", text: CHANGE, values: [account, account === id ? -amount : amount] });
    }
    await client.query("COMMIT");
  } catch (error) {
    await client.query("ROLLBACK");
    throw error;
  } finally {
    client.release();
  }
}
