// One Durable Object for each cart.

import { DurableObject } from "cloudflare:workers";
import { cartId, INVALID, withItem } from "../cart.mjs";

export class Cart extends DurableObject {
  /** @param {Request} request */
  async fetch(request) {
    const { kv } = this.ctx.storage;
    if (request.method === "GET") return Response.json({ items: kv.get("items") ?? [] });

    const item = await request.json().catch(() => undefined);
    // Nothing below awaits, so both writes are one transaction. The output gate holds the response until it commits.
    const key = request.headers.get("idempotency-key");
    if (key && kv.get(`key:${key}`)) return Response.json({});
    const items = withItem(kv.get("items") ?? [], item);
    if (!items) return Response.json({ message: INVALID }, { status: 400 });
    kv.put("items", items);
    if (key) kv.put(`key:${key}`, true);
    return Response.json({});
  }
}

export default {
  /**
   * @param {Request} request
   * @param {{CARTS: {getByName(name: string): {fetch(request: Request): Promise<Response>}}}} env
   */
  fetch(request, env) {
    const id = cartId(request.method, new URL(request.url).pathname);
    if (!id) return Response.json({ message: "there is no such route" }, { status: 404 });
    return env.CARTS.getByName(id).fetch(request);
  },
};
