// The Hono app that runs in Stead and in workerd.

import { Hono } from "hono";

/** @param {(env: unknown, id: string) => Promise<{items: import("../cart.mjs").Item[]}>} readCart */
export function appWith(readCart) {
  return new Hono().get("/api/carts/:id", async (c) => {
    const { items } = await readCart(c.env, c.req.param("id"));
    return c.json({ items: items.map(({ productId, name, quantity }) => ({ productId, name, quantity })) });
  });
}
