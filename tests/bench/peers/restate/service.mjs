// One virtual object for each cart. Restate's server keeps the state and calls this process over HTTP/2.

import { createServer } from "node:http2";
import * as restate from "@restatedev/restate-sdk";
import { INVALID, withItem } from "../cart.mjs";

// The SDK needs this, and Node 20 lacks it.
Promise.withResolvers ??= () => {
  let resolve, reject;
  const promise = new Promise((...settle) => ([resolve, reject] = settle));
  return { promise, resolve, reject };
};

const cart = restate.object({
  name: "cart",
  handlers: {
    /**
     * @param {restate.ObjectContext} ctx
     * @param {import("../cart.mjs").Item} item
     */
    async add(ctx, item) {
      const items = withItem((await ctx.get("items")) ?? [], item);
      if (!items) throw new restate.TerminalError(INVALID, { errorCode: 400 });
      ctx.set("items", items);
      return {};
    },
    get: restate.handlers.object.shared(
      /** @param {restate.ObjectSharedContext} ctx */
      async (ctx) => ({ items: (await ctx.get("items")) ?? [] }),
    ),
  },
});

createServer(restate.createEndpointHandler({ services: [cart] })).listen(0, "127.0.0.1");
