// WebSockets, and a subscription over one.
//
// If a proxy closes the socket with the code 1000 and no reason, the client takes that for the end of the stream, and
// does not reconnect.

import { Code, ConnectError } from "@connectrpc/connect";
import { type Attempt, type Connection, NoResponse, type Settings } from "./connection.js";
import { pathOf } from "./handler-path.js";
import { until, within } from "./signals.js";

const CLOSED_WELL = 1000;
/** The host closes with this number plus the code of the error. */
const CLOSED_WITH_ERROR = 4000;
const REFUSAL_TIMEOUT_MS = 3_000;
const REFUSAL_CHARACTERS_MAX = 500;
/** A subprotocol cannot have these characters, and no JWT does. */
const NO_SUBPROTOCOL = /[/=]/;
/** The final refusals of a handler. After any other status, the client tries again. */
const CODES_OF_STATUSES: Record<number, Code> = {
  400: Code.InvalidArgument,
  401: Code.Unauthenticated,
  403: Code.PermissionDenied,
  404: Code.NotFound,
  409: Code.FailedPrecondition,
  410: Code.NotFound,
  501: Code.Unimplemented,
};

/** Sends the request as the first message, unless a handler makes it. */
export function openSocket({ url }: Settings, connection: Connection, { target, token, writes, signal }: Attempt, offered: string[] = []): WebSocket {
  signal.throwIfAborted();
  if (token && NO_SUBPROTOCOL.test(token)) throw new ConnectError("a WebSocket cannot carry a token with / or =; use base64url", Code.InvalidArgument);
  const written = writes?.current().map((write) => `stead.write-token.${write}`) ?? [];
  const protocols = ["stead.proto", ...offered, ...written, ...(token ? [`stead.bearer.${token}`] : [])];
  const path = pathOf(target);
  const socket = connection.socket(url.replace(/^http/, "ws") + (path ?? `/${target.service}/${target.method}`), protocols);
  socket.binaryType = "arraybuffer";
  if (path === undefined) socket.addEventListener("open", () => socket.send(target.payload as Uint8Array<ArrayBuffer>));
  return socket;
}

/** A browser does not tell why a WebSocket was refused, so this asks over HTTP. If that is accepted, it leaves again. */
export function whyRefused({ url, heartbeatMs }: Settings, connection: Connection, attempt: Attempt): Promise<unknown> {
  const unexplained = (): NoResponse => new NoResponse("the WebSocket did not open");
  const path = pathOf(attempt.target);
  return within(attempt.signal, Math.min(heartbeatMs, REFUSAL_TIMEOUT_MS), unexplained, async (signal) => {
    if (path === undefined) {
      const first = connection.stream({ ...attempt, signal })[Symbol.asyncIterator]().next();
      return until(signal, first).then(unexplained, (error: unknown) => error);
    }
    const headers: Record<string, string> = attempt.token ? { authorization: `Bearer ${attempt.token}` } : {};
    // Without TLS, the host tells the origin of a GET by its referrer.
    const init: RequestInit = { signal, headers, credentials: "include", cache: "no-store", redirect: "manual", referrerPolicy: "origin" };
    const response = await fetch(url + path, init).catch(() => undefined);
    if (!response) return unexplained();
    if (response.ok) {
      const responds = `${path} responds with ${response.status}`;
      // A handler that accepts the connection responds with 200 too, but never with a page.
      const isPage = response.headers.get("content-type")?.startsWith("text/html");
      if (isPage) return new ConnectError(`${responds} and a page instead of a WebSocket; check the path`, Code.NotFound);
      return new NoResponse(`${responds}, but the WebSocket did not open`);
    }
    // A browser shows a redirect, which usually leads to a login, with the status 0.
    if (response.status < 400) return new ConnectError(`${path} redirects, which a WebSocket cannot follow`, Code.Unauthenticated);
    const text = await response.text().catch(() => "");
    return new ConnectError(`${path} responds with ${response.status}: ${text.slice(0, REFUSAL_CHARACTERS_MAX)}`, CODES_OF_STATUSES[response.status] ?? Code.Unavailable);
  });
}

/** Returns false if the socket did not open. A slow reader skips messages. */
export async function* overSocket(settings: Settings, connection: Connection, attempt: Attempt): AsyncGenerator<Uint8Array, boolean> {
  const { token, signal } = attempt;
  if (token && NO_SUBPROTOCOL.test(token)) return false;
  const socket = openSocket(settings, connection, attempt);
  const state: { hasOpened?: true; newest?: Uint8Array | undefined; closed?: CloseEvent; wake?: () => void } = {};
  socket.onopen = () => {
    state.hasOpened = true;
  };
  socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
    state.newest = new Uint8Array(data);
    state.wake?.();
  };
  socket.onclose = (event) => {
    state.closed = event;
    state.wake?.();
  };
  // A page does not see the host's pings. The host ignores an empty text frame, but TCP fails if nobody receives it.
  // A browser would wait for a handshake for minutes.
  const pings = setInterval(() => (socket.readyState === socket.OPEN ? socket.send("") : socket.close()), settings.heartbeatMs);
  const close = (): void => {
    clearInterval(pings);
    socket.close();
  };
  signal.addEventListener("abort", close);
  try {
    for (;;) {
      const { newest, closed } = state;
      state.newest = undefined;
      if (newest) yield newest;
      else if (closed) return state.hasOpened ? hasEndedWell(closed) : false;
      else await until(signal, new Promise<void>((resolve) => (state.wake = resolve)));
    }
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

/** Throws the error with which the socket has closed. */
export function hasEndedWell({ code, reason }: CloseEvent): true {
  // The host gives no reason then.
  if (code === CLOSED_WELL && !reason) return true;
  if (Code[code - CLOSED_WITH_ERROR]) throw new ConnectError(reason, code - CLOSED_WITH_ERROR);
  throw new NoResponse(`the WebSocket closed with ${code}`);
}
