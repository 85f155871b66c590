// Registers an app as a function of the module.

import { PROJECT } from "#messages";
import { RUNNER } from "../../action.js";
import { described, type Registered, type Settings } from "../../functions.js";
import { HttpContext } from "./context.js";
import { saveEffects, sendEffects } from "./effects.js";
import { declareSecrets } from "./env.js";
import { type App, reportLeftWork, respond } from "./respond.js";

export interface HttpOptions extends Settings {
  /** The handler gets this path and all below it; the default is `/`. The request's URL keeps the prefix. */
  prefix?: string;
  /** Its name in logs, metrics and deploys, like that of a service; the default is `shop.Web` for the package `shop`. */
  name?: string;
  /** Limits a request's body; the default is 16 MiB. A larger one gets 413. */
  bodyMaxBytes?: number;
  /** Limits the time until the response's headers, and again that of `waitUntil`. 1 to 600,000; the default is 30,000. */
  timeoutMs?: number;
  /** Lets forms of other sites post to the handler, as OAuth's `form_post` does. By default the host refuses them. */
  crossSiteForms?: boolean;
  /** The claim that stands for `sub` in `callAs`, such as `userId` or `user.id`. */
  userClaim?: string;
  /** The grants without which a deploy is refused, as in `(stead.needs)`. */
  needs?: { origins?: readonly string[]; secrets?: readonly string[]; otherOrigins?: boolean };
  /** As in `(stead.limit)`: `{ perAddress: ["10/min"] }`. */
  limit?: { perAddress?: readonly string[]; perCaller?: readonly string[]; rate?: readonly string[]; concurrency?: number; fromStart?: boolean };
  /** Limits the memory of one instance, 1 to 1024; the default is 256. */
  memoryMaxMib?: number;
}

/** A framework makes several copies of a form while it parses it, and a form may have 16 MiB. */
const MEMORY_MAX_MIB = 256;

const isApp = (app: unknown): app is App => typeof (app as Partial<App> | undefined)?.fetch === "function";

/**
 * An HTTP handler: an action that gets every request below a path.
 *
 *     http(app, { prefix: "/api" })
 */
export function http<Env = HttpContext>(app: App<Env>, options: HttpOptions = {}): Registered {
  if (!isApp(app)) throw new TypeError("http takes a Hono app, or another object with a method fetch(request, ctx)");
  const { prefix = "/", name = `${PROJECT}.Web`, bodyMaxBytes, timeoutMs, crossSiteForms, userClaim, needs, limit, memoryMaxMib = MEMORY_MAX_MIB, deadlineMs, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown) throw new TypeError(`http has no option ${unknown}; it has prefix, name, bodyMaxBytes, timeoutMs, crossSiteForms, userClaim, needs, limit, memoryMaxMib and deadlineMs`);
  declareSecrets(needs?.secrets ?? []);
  const service = { $type: name };
  const description = described("action", service, { memoryMaxMib }, {
    "deadline-ms": deadlineMs,
    "http-prefix": prefix,
    "body-max-bytes": bodyMaxBytes,
    "timeout-ms": timeoutMs,
    "cross-site-forms": crossSiteForms ? String(crossSiteForms) : undefined,
    "user-claim": userClaim,
    needs: JSON.stringify(needs),
    limit: JSON.stringify(limit),
  });
  const handler = { contextOf: HttpContext.of, respond: respond.bind(undefined, app), sendEffects, saveEffects, reportLeftWork };
  return { description, service, code: app, types: [], action: { runner: RUNNER, service: name, make: Object, methods: new Map(), handler } };
}

/** The functions of an entry's default export, in which an app stands for its handler. */
export function functionsOf(exported: App | Registered | readonly (App | Registered)[]): Registered[] {
  const all = [exported].flat().map((each) => (isApp(each) ? http(each) : each));
  const names = all.flatMap((each) => (each?.action?.handler ? [each.action.service] : []));
  const twin = names.find((name, at) => names.indexOf(name) < at);
  if (twin) throw new TypeError(`two HTTP handlers are named ${twin}; give one another name: http(app, { prefix: "/admin", name: "${PROJECT}.Admin" })`);
  return all;
}
