// Browsers: with HTTP/2, calls and subscriptions share a connection. With HTTP/1.1 a browser opens six connections to a
// host at most, so six subscriptions would block all calls. Each then gets a WebSocket, which does not count.
//
// A page detects a proxy without HTTP/2 only at its own origin. If a proxy refuses WebSockets, a subscription polls,
// with the back-off of retries.

import { createConnectTransport } from "@connectrpc/connect-web";
import { type Connection, NoResponse, type Settings, stream, unary } from "./connection.js";
import { within } from "./signals.js";
import { overSocket } from "./socket.js";

/** The tabs of a browser share a connection, on which the host allows 128 streams. */
const SUBSCRIPTIONS_PER_CONNECTION_MAX = 50;

export function connect(settings: Settings): Connection {
  const transport = createConnectTransport({ baseUrl: settings.url, useBinaryFormat: true });
  let room = (settings.http2 ?? seemsMultiplexed(new URL(settings.url))) ? SUBSCRIPTIONS_PER_CONNECTION_MAX : 0;
  return {
    unary: (attempt) => unary(transport, attempt),
    stream: (attempt) => stream(transport, attempt),
    async *subscribe(attempt) {
      if (room > 0) {
        room--;
        try {
          return yield* stream(transport, attempt);
        } finally {
          room++;
        }
      }
      if (yield* overSocket(settings, this, attempt)) return;
      // A browser does not tell why a WebSocket was refused, so ask over HTTP. Behind a proxy without WebSockets, this polls.
      const refused = (): NoResponse => new NoResponse("the WebSocket did not open");
      const first = await within(attempt.signal, settings.heartbeatMs, refused, (signal) => stream(transport, { ...attempt, signal }).next());
      if (first.done) return;
      yield first.value;
      throw refused();
    },
    socket: (url, protocols) => new WebSocket(url, protocols),
    close() {},
  };
}

/** Browsers use HTTP/2 only with TLS. They tell the protocol only for the origin of the page. */
function seemsMultiplexed(url: URL): boolean {
  const [page] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
  const isKnownNot = url.origin === globalThis.location?.origin && page?.nextHopProtocol.startsWith("http/1");
  return url.protocol === "https:" && !isKnownNot;
}
