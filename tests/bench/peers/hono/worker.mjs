// The app in workerd. The plain worker takes the writes.

import plain from "../workerd/worker.mjs";
import { appWith } from "./app.mjs";

export { Cart } from "../workerd/worker.mjs";

const app = appWith(async (env, id) => (await env.CARTS.getByName(id).fetch("http://cart/")).json());

export default app.notFound((c) => plain.fetch(c.req.raw, c.env));
