// Calls on behalf of a user. The host takes each as a call of its own method `CallAs`.

import { message } from "#codec";
import type { Target } from "./contract.js";

/** The fields of a token, such as `{ sub: "ada", roles: ["staff"] }`. */
export type Claims = Readonly<Record<string, unknown>>;

export const HOST = "stead.Host";

export const UserCall = /* @__PURE__ */ message<Omit<Target, "metadata"> & { claims: string }, string>("stead.web.v1.UserCall", () => [
  [1, "service", "string"],
  [2, "method", "string"],
  [3, "payload", "bytes"],
  [4, "claims", "string"],
]);

export function asUser(claims: Claims, { service, method, payload, metadata }: Target): Target {
  if (Object.prototype.toString.call(claims) !== "[object Object]") throw new TypeError('ctx.callAs takes claims like { sub: "ada" }, or {} for a visitor');
  return { service: HOST, method: "CallAs", payload: UserCall.encode({ service, method, payload, claims: JSON.stringify(claims) }), metadata };
}
