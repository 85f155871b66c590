// Makes `fetch` and the timers of Node reach the stand-ins while the code of an action runs. All other code gets the real ones.
//
// They are replaced once, when the kit is imported, because packages keep the `fetch` that they find when they are loaded.

import { findHostWith } from "../host.js";
import { watchRaces } from "../loop.js";
import * as timers from "../platform/timers/timers.js";
import { openRequest } from "../requests.js";
import { running } from "./tasks.js";

const REDIRECTS = new Set([301, 302, 303, 307, 308]);
const REDIRECTS_MAX = 20;
const WITHOUT_BODY = new Set([204, 205, 304]);

function replace(owner: object, name: string, fake: (...values: any[]) => unknown, applies = (_first: unknown): boolean => isInAction()): void {
  const real = Reflect.get(owner, name) as (...values: unknown[]) => unknown;
  const apply = (_: unknown, self: unknown, values: unknown[]): unknown => Reflect.apply(applies(values[0]) ? fake : real, self, values);
  Reflect.set(owner, name, new Proxy(real, { apply }));
}

function isInAction(): boolean {
  return running.getStore()?.loop?.isOpen === true;
}

export function installGlobals(): void {
  findHostWith(() => running.getStore());
  watchRaces(() => running.getStore()?.loop);
  for (const name of ["setTimeout", "setInterval", "setImmediate"] as const) replace(globalThis, name, timers[name]);
  const isFake = (timer: unknown): boolean => timer instanceof timers.Timeout || timer instanceof timers.Immediate || (typeof timer !== "object" && isInAction());
  for (const name of ["clearTimeout", "clearInterval", "clearImmediate"] as const) replace(globalThis, name, timers[name], isFake);
  replace(AbortSignal, "timeout", timeoutSignal);
  replace(globalThis, "fetch", fakeFetch, () => running.getStore() !== undefined);
}

function timeoutSignal(milliseconds: number): AbortSignal {
  const controller = new AbortController();
  timers.setTimeout(() => controller.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError")), milliseconds);
  return controller.signal;
}

async function fakeFetch(input: string | URL | Request, init?: RequestInit): Promise<Response> {
  const request = new Request(input, init);
  const { signal, redirect } = request;
  const headers = [...request.headers].map(([name, value]) => ({ name, value }));
  let sent = { method: request.method, url: request.url, headers, body: new Uint8Array(await request.arrayBuffer()), timeoutMs: null };
  const failure = (cause: unknown, text = "fetch failed"): unknown => (signal.aborted ? signal.reason : new TypeError(`${text}: ${(cause as Error).message}`, { cause }));
  for (let redirects = 0; ; redirects++) {
    signal.throwIfAborted();
    const open = openRequest(sent);
    // Node links the signals only while the request is alive.
    request.signal.addEventListener("abort", () => open.cancel(request.signal.reason));
    const { status, headers } = await open.head.catch((error: unknown) => Promise.reject(failure(error)));
    const location = headers.find(({ name }) => name === "location")?.value;
    if (location !== undefined && REDIRECTS.has(status) && redirect !== "manual") {
      open.cancel();
      if (redirect === "error" || redirects === REDIRECTS_MAX) throw failure(new Error(redirect === "error" ? "unexpected redirect" : "redirect count exceeded"));
      const becomesGet = status === 303 ? sent.method !== "HEAD" : status < 303 && sent.method === "POST";
      sent = { ...sent, url: new URL(location, sent.url).href, ...(becomesGet && { method: "GET", body: new Uint8Array() }) };
      continue;
    }
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      const piece = await open.read().catch((error: unknown) => Promise.reject(request.signal.aborted ? request.signal.reason : failure(error, "terminated")));
      if (piece) controller.enqueue(piece);
      else controller.close();
    };
    const body = WITHOUT_BODY.has(status) ? null : new ReadableStream({ pull, cancel: (reason) => open.cancel(reason) }, { highWaterMark: 0 });
    const response = new Response(body, { status, headers: headers.map(({ name, value }): [string, string] => [name, value]) });
    return Object.defineProperties(response, { url: { value: sent.url }, redirected: { value: redirects > 0 } });
  }
}
