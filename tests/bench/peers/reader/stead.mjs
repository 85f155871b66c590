// An action and a bare handler that await one read of a cart. The benchmark makes a project of this file.

import { action } from "@stead/sdk";
import { http } from "@stead/sdk/http";
import { ShoppingCart } from "./gen/app.js";
import { Reader } from "./gen/reader.js";

class Reading {
  async read(ctx, { userId }) {
    return await ctx.call(ShoppingCart.getCart({ userId }));
  }
}

const app = {
  async fetch(request, ctx) {
    const userId = request.url.slice(request.url.lastIndexOf("/") + 1);
    const { items } = await ctx.call(ShoppingCart.getCart({ userId }));
    return Response.json({ items });
  },
};

export default [action(Reading, { service: Reader }), http(app, { prefix: "/handler", name: "reader.Web" })];
