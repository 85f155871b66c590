import type { Rejection } from "../../rejection.js";

/** In the order of the codes, as `google.rpc.Code` maps them. */
const STATUSES = [499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];

/** The status with which the host would respond to this rejection. */
export function httpStatusOf({ code }: Rejection): number {
  return STATUSES[code - 1] ?? 500;
}
