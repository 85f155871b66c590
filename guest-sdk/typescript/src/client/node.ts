// Node.js: calls and subscriptions share a connection with HTTP/2.

import { createRequire } from "node:module";
import type { Transport } from "@connectrpc/connect";
import { createConnectTransport, Http2SessionManager } from "@connectrpc/connect-node";
import { type Attempt, type Connection, NoResponse, type Settings, stream, unary } from "./connection.js";

/** The host allows 128, and some proxies 100. Further streams would wait for the end of a subscription. */
const STREAMS_PER_SESSION_MAX = 100;
/** How often a refused request is sent again without a backoff. Proxies end their connections as a matter of routine. */
const RESENDS_MAX = 3;
const REFUSED_STREAM = 7;

type Stream = Awaited<ReturnType<Http2SessionManager["request"]>>;

interface Session {
  manager: Http2SessionManager;
  streams: number;
}

/** For each connection, the last stream that its GOAWAY has accepted. */
const goaways = new WeakMap<object, { lastId: number; code: number }>();

/** Connect would wait for ever if a proxy resets a stream with NO_ERROR before the response. */
function failIfUnanswered(opened: Stream): void {
  const fail = (): void => {
    if (!opened.rstCode) opened.once("error", () => {}).emit("error", new Error("the stream was closed without a response"));
  };
  opened.once("close", fail).once("response", () => opened.off("close", fail));
}

/** One request over HTTP/2. Connect's errors do not say whether it can have run, so this watches its stream. */
class Exchange {
  readonly transport: Transport;
  private hasStream = false;
  private isRefused = (): boolean => false;

  constructor(baseUrl: string, manager: Http2SessionManager) {
    const sessionManager = {
      authority: manager.authority,
      notifyResponseByteRead: (read: Stream): void => manager.notifyResponseByteRead(read),
      request: async (...request: Parameters<Http2SessionManager["request"]>): Promise<Stream> => this.watch(await manager.request(...request)),
    };
    this.transport = createConnectTransport({ baseUrl, httpVersion: "2", sessionManager });
  }

  /** Throws, unless the request is to be sent again at once. */
  failed(error: unknown, resends: number): void {
    if (!(error instanceof NoResponse) || (this.hasStream && !this.isRefused())) throw error;
    if (!this.hasStream || resends === RESENDS_MAX) throw new NoResponse(error.message, false, error.cause);
  }

  private watch(opened: Stream): Stream {
    const { session } = opened;
    failIfUnanswered(opened);
    // A second stream only asks who has responded to the first.
    const isFirst = !this.hasStream;
    this.hasStream = true;
    if (!isFirst || !session) return opened;
    const goaway = goaways.get(session) ?? { lastId: Infinity, code: 0 };
    if (!goaways.has(session)) session.on("goaway", (code: number, lastId: number) => void Object.assign(goaway, { code, lastId }));
    goaways.set(session, goaway);
    // Node.js gives the code of a GOAWAY to all streams, also to those that it has accepted.
    this.isRefused = (): boolean => (opened.id ?? 0) > goaway.lastId || (opened.rstCode === REFUSED_STREAM && goaway.code !== REFUSED_STREAM);
    opened.once("response", () => (this.isRefused = (): boolean => false));
    return opened;
  }
}

/** Node.js 20 has no WebSocket of its own. The package is loaded late, because most clients open no socket. */
function socket(url: string, protocols: string[]): WebSocket {
  const Socket = createRequire(import.meta.url)("ws") as typeof WebSocket;
  const opened = new Socket(url, protocols);
  // A close follows each error. Without a listener, the error would end the process.
  opened.onerror = () => {};
  return opened;
}

export function connect({ url: baseUrl, http2 = true, heartbeatMs }: Settings): Connection {
  if (!http2) {
    const transport = createConnectTransport({ baseUrl, httpVersion: "1.1" });
    const read = (attempt: Attempt): AsyncIterable<Uint8Array> => stream(transport, attempt);
    return { unary: (attempt) => unary(transport, attempt), stream: read, subscribe: read, socket, close() {} };
  }
  const sessions = new Set<Session>();

  function open(): Session {
    return { manager: new Http2SessionManager(baseUrl, { pingIntervalMs: heartbeatMs, pingTimeoutMs: heartbeatMs }), streams: 0 };
  }

  function take(): Session {
    const session = [...sessions].find(({ streams }) => streams < STREAMS_PER_SESSION_MAX) ?? open();
    sessions.add(session);
    session.streams++;
    return session;
  }

  function release(session: Session): void {
    const state = session.manager.state();
    // Nothing else limits how long a handshake may take.
    if (--session.streams === 0 && (state === "connecting" || state === "verifying")) {
      sessions.delete(session);
      session.manager.abort();
    }
  }

  async function* streamed(attempt: Attempt): AsyncGenerator<Uint8Array> {
    for (let resends = 0; ; resends++) {
      const session = take();
      const exchange = new Exchange(baseUrl, session.manager);
      try {
        return yield* stream(exchange.transport, attempt);
      } catch (error) {
        exchange.failed(error, resends);
      } finally {
        release(session);
      }
    }
  }

  return {
    async unary(attempt) {
      for (let resends = 0; ; resends++) {
        const session = take();
        const exchange = new Exchange(baseUrl, session.manager);
        try {
          return await unary(exchange.transport, attempt);
        } catch (error) {
          exchange.failed(error, resends);
        } finally {
          release(session);
        }
      }
    },
    stream: streamed,
    subscribe: streamed,
    socket,
    close() {
      for (const { manager } of sessions) manager.abort();
    },
  };
}
