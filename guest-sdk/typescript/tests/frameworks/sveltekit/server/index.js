// sample: entry
import { server } from "../build/index.js";
import counter from "./counter.js";

await server.init({ env: {} });

const site = {
  fetch: (request, ctx) => server.respond(request, { platform: ctx, getClientAddress: () => ctx.clientAddress }),
};

export default [site, counter];
// sample: end
