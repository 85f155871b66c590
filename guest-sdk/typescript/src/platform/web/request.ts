import { AbortSignal } from "./abort.js";
import { Body, extract, type Message } from "./body.js";
import { copyOf, fieldsFrom, Headers } from "./headers.js";
import { dictionary, expose, INSPECT, INTERNAL, isObject, oneOf, required } from "./idl.js";
import { TOKEN } from "./mime.js";

/** The options with a fixed choice of values. The first is the default. Only `redirect` and `duplex` matter outside a browser. */
const CHOICES = {
  mode: ["cors", "same-origin", "no-cors", "navigate"],
  credentials: ["same-origin", "omit", "include"],
  cache: ["default", "no-store", "reload", "no-cache", "force-cache", "only-if-cached"],
  redirect: ["follow", "error", "manual"],
  priority: ["auto", "high", "low"],
  duplex: ["half", "full"],
  referrerPolicy: [
    "",
    "no-referrer",
    "no-referrer-when-downgrade",
    "same-origin",
    "origin",
    "strict-origin",
    "origin-when-cross-origin",
    "strict-origin-when-cross-origin",
    "unsafe-url",
  ],
};
type Choice = keyof typeof CHOICES;

export const DEFAULTS = {
  ...(Object.fromEntries(Object.entries(CHOICES).map(([name, [first]]) => [name, first])) as Record<Choice, string>),
  method: "GET",
  referrer: "about:client",
  integrity: "",
  keepalive: false,
  destination: "",
  isReloadNavigation: false,
  isHistoryNavigation: false,
};

type State = Message & typeof DEFAULTS & { url: string; followed: globalThis.AbortSignal | null };

export let stateOf: (request: Request) => State;

function urlOf(input: unknown): URL {
  const text = `${input}`;
  try {
    return new URL(text);
  } catch (cause) {
    throw new TypeError(`Failed to parse URL from ${text}`, { cause });
  }
}

function methodOf(value: unknown): string {
  const method = `${value}`;
  if (!TOKEN.test(method)) throw new TypeError(`${JSON.stringify(method)} is no HTTP method`);
  if (/^(CONNECT|TRACE|TRACK)$/i.test(method)) throw new TypeError(`fetch does not support the method ${method}`);
  return /^(DELETE|GET|HEAD|OPTIONS|POST|PUT)$/i.test(method) ? method.toUpperCase() : method;
}

/** The state of a handler's request inherits some of its fields. */
const fieldsOf = (state: State): State => ({ ...state, redirect: state.redirect, followed: state.followed });

/** As in workerd, the rules that only protect a browser do not apply, and a stream needs no `duplex`. */
function stateFrom(input: unknown, init: Partial<RequestInit & Record<Choice, unknown>>): State {
  const source = input instanceof Request ? stateOf(input) : undefined;
  const url = source ? undefined : urlOf(input);
  const { body = null, headers, method, signal, referrer, integrity, keepalive } = init;
  const fields = fieldsFrom(headers === undefined ? source?.headers : headers);
  const state: State = { ...DEFAULTS, url: url?.href ?? "", followed: null, content: null, ...(source && fieldsOf(source)), headers: new Headers(INTERNAL, fields) };
  if (source && Object.values(init).some((value) => value !== undefined)) Object.assign(state, { referrer: DEFAULTS.referrer, referrerPolicy: "" });
  for (const name of Object.keys(CHOICES) as Choice[]) {
    if (init[name] !== undefined) state[name] = oneOf(init[name], CHOICES[name], `the option ${name}`);
  }
  if (init.window !== undefined && init.window !== null) throw new TypeError("the option window must be null");
  if (method !== undefined) state.method = methodOf(method);
  if (referrer !== undefined) state.referrer = `${referrer}` && (URL.parse(referrer)?.href ?? DEFAULTS.referrer);
  if (integrity !== undefined) state.integrity = `${integrity}`;
  if (keepalive !== undefined) state.keepalive = Boolean(keepalive);
  if (signal !== undefined) state.followed = signal;
  if (signal !== undefined && signal !== null && !(isObject(signal) && "aborted" in signal)) throw new TypeError("the option signal must be an AbortSignal");
  if (state.cache === "only-if-cached" && state.mode !== "same-origin") throw new TypeError('the cache "only-if-cached" needs the mode "same-origin"');
  const takesNoBody = /^(GET|HEAD)$/.test(state.method);
  // In workerd, `body: null` removes the body of the source. Here it does where the standard would throw.
  if (init.body === null && (takesNoBody || state.content?.isUsed)) state.content = null;
  if ((body !== null || state.content) && takesNoBody) throw new TypeError("Request with GET/HEAD method cannot have body.");
  state.content = body === null ? (state.content?.move() ?? null) : extract(body, fields);
  if (body !== null && !state.content!.bytes && init.duplex === undefined) state.duplex = "full";
  return state;
}

export class Request extends Body {
  readonly #state: State;
  #signal: AbortSignal | undefined;

  static {
    stateOf = (request) => request.#state;
    for (const name of [...Object.keys(DEFAULTS).filter((key) => key !== "priority"), "url"] as (keyof State)[]) {
      Object.defineProperty(this.prototype, name, {
        configurable: true,
        get(this: Request) {
          return this.#state[name];
        },
      });
    }
  }

  constructor(input: unknown, init: RequestInit | undefined = undefined) {
    // `arguments` would cost each request an object, and undefined is no URL either.
    if (input === undefined) required(0, 1, "Request");
    const state = input === INTERNAL ? (init as unknown as State) : stateFrom(input, dictionary(init, "the options of a Request"));
    super(state);
    this.#state = state;
  }

  get signal(): AbortSignal {
    const { followed } = this.#state;
    // A package may bring signals of its own.
    if (followed && !(followed instanceof AbortSignal)) return followed as never;
    return (this.#signal ??= AbortSignal.any(followed ? [followed] : []));
  }

  clone(): Request {
    const { url, headers, content } = this.#state;
    const copy = new Request(url);
    Object.assign(copy.#state, fieldsOf(this.#state), { headers: copyOf(headers), content: content?.copy() ?? null });
    return copy;
  }

  [INSPECT](): string {
    return `Request { method: "${this.#state.method}", url: ${JSON.stringify(this.#state.url)} }`;
  }
}
expose(Request, "Request");
