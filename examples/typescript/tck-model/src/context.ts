// The model of an action that uses the imports of the host.

import { type ActionContext, Rejection } from "@stead/sdk";
import type { Outgoing, Wish } from "./gen/stead/tck/v1/context.js";

export class Importing {
  async fetch(ctx: ActionContext, { method, url, body, secret, timeoutMs }: Outgoing) {
    const headers: Record<string, string> = secret ? { authorization: `Bearer ${ctx.secret(secret)}` } : {};
    const answer = await ctx.fetch(url, { method, headers, body, timeout: timeoutMs });
    return { status: answer.status, headers: new Map(answer.headers), body: await answer.text() };
  }

  async fulfil(ctx: ActionContext, { headers, trailers, sleepMs }: Wish) {
    for (const [name, value] of headers) ctx.header(name, value);
    for (const [name, value] of trailers) ctx.trailer(name, value);
    try {
      await ctx.sleep(sleepMs);
    } catch (error) {
      if (error instanceof Rejection) console.log(`woken with code ${error.code}`);
      throw error;
    }
    return { timeoutMs: ctx.timeout };
  }
}
