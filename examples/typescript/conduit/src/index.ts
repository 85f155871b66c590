// Conduit, the blogging site of RealWorld.

import { http } from "@stead/sdk/http";
import { api, entrance } from "./api/app.js";
import articles from "./articles.js";
import lists from "./lists.js";
import users from "./users.js";

// sample: export
export default [
  http(api, { prefix: "/api" }),
  http(entrance, { prefix: "/api/users", name: "conduit.Login", limit: { perAddress: ["60/min"] } }),
  ...users,
  ...articles,
  ...lists,
];
// sample: end
