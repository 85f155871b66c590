// `cloudflare:workers`: the running request's `env` and `waitUntil`, for code that does not get them as arguments.

import type { ActionContext } from "../../context.js";
import { hasHost, host } from "../../host.js";
import { HttpContext } from "../http/context.js";
import { describeBinding, isName, listedNames, readBinding, showAsNames } from "../http/env.js";

function contextFor(what: string): ActionContext {
  if (!hasHost()) {
    throw new Error(
      `${what} of cloudflare:workers is used while the module is loaded. That happens in the build, which has no settings, secrets or request: use it inside the handler`,
    );
  }
  const { context } = host();
  if (!context) throw new Error(`only an action or an HTTP handler can use ${what} of cloudflare:workers`);
  return context as ActionContext;
}

const running = (): ActionContext => contextFor("env");

export const env: object = new Proxy(showAsNames({}, running), {
  get(base, key) {
    return key in base || !isName(key) ? Reflect.get(base, key) : readBinding(contextFor(`env.${key}`), key);
  },
  has: (base, key) => key in base || describeBinding(running(), key) !== undefined,
  ownKeys: (base) => [...Object.keys(base), ...listedNames(running(), base)],
  getOwnPropertyDescriptor: (base, key) =>
    Reflect.getOwnPropertyDescriptor(base, key) ?? describeBinding(running(), key),
  set: (base, key, value) => Reflect.set(base, key, value),
});

export function waitUntil(promise: Promise<unknown>): void {
  const context = contextFor("waitUntil");
  if (!(context instanceof HttpContext)) throw new Error("only an HTTP handler can use waitUntil: await the promise");
  context.waitUntil(promise);
}
