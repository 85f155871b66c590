// `@stead/sdk/http`: HTTP handlers, which take a Request and return a Response.

export { HttpContext } from "./context.js";
export { http, type HttpOptions } from "./handler.js";
export type { App } from "./respond.js";
export { httpStatusOf } from "./status.js";
