// All tables are in one entity, which suits only a test that sends one request at a time.

import { value } from "@stead/sdk";
import { http } from "@stead/sdk/http";
import { memoryAdapter } from "better-auth/adapters/memory";
import { betterAuth } from "better-auth/minimal";
import { Stored, Tables } from "./gen/tables.js";

const EMPTY = JSON.stringify({ user: [], session: [], account: [], verification: [] });

class TablesEntity {
  read(ctx) {
    return { json: ctx.state?.json || EMPTY };
  }

  write(ctx, stored) {
    ctx.update(stored);
    return {};
  }
}

async function respond(request, ctx) {
  const { json } = await ctx.call(Tables.read({ id: "all" }));
  const tables = JSON.parse(json, (key, field) => (key.endsWith("At") && field ? new Date(field) : field));
  const auth = betterAuth({
    baseURL: new URL(request.url).origin,
    secret: ctx.secret("AUTH_KEY"),
    database: memoryAdapter(tables),
    emailAndPassword: { enabled: true },
    rateLimit: { enabled: false },
  });
  const response = await auth.handler(request);
  await ctx.call(Tables.write({ id: "all", json: JSON.stringify(tables) }));
  return response;
}

export default [
  http({ fetch: respond }, { deadlineMs: 5000 }),
  value(TablesEntity, { service: Tables, journal: "tables", state: Stored }),
];
