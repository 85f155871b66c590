// A connection to an entity, over one WebSocket after the other.
//
// Nothing is queued or sent again. The host does not acknowledge messages, and each reconnection is a new connection for
// the entity, so only the application knows what is still worth sending.

import { Code, ConnectError } from "@connectrpc/connect";
import type { Init, Method } from "../protobuf/types.js";
import { type Attempt, type Connection, NoResponse, type Settings } from "./connection.js";
import { until } from "./signals.js";
import { hasEndedWell, openSocket, whyRefused } from "./socket.js";

export interface ConnectOptions<O> {
  /** Gets each message of the entity, in order. */
  onMessage: (message: O) => void;
  /** The entity has accepted the connection: at first, and after each interruption. */
  onOpen?: (() => void) | undefined;
  /** The client is about to reconnect. Messages in both directions may have been lost. */
  onInterrupted?: ((error: ConnectError) => void) | undefined;
  /** Closes the connection, without an error. */
  signal?: AbortSignal | undefined;
}

/** With this subprotocol, the host sends an empty text frame when the opening is accepted, and then every 15 s. */
const HEARTBEAT = "stead.heartbeat";
const SILENCE_MAX_MS = 45_000;
const UNSENT_BYTES_MAX = 8 << 20;

/** What a client lends to its connections. */
export interface Carrier {
  readonly settings: Settings;
  readonly connection: Connection;
  readonly scope: AbortController;
  /** Makes attempts until one ends well, or an error is final. An attempt yields when it has opened. */
  repeat(attempt: (attempt: Attempt) => AsyncIterable<void>): AsyncIterable<void>;
}

export class EntityConnection<I extends object, O extends object> {
  /** Resolves when either side has closed the connection normally. Rejects with an error that is final. */
  readonly closed: Promise<void>;
  /** Set while the entity has the connection. */
  private socket: WebSocket | undefined;
  private readonly waiting: { resolve(opened: void): void; reject(error: unknown): void }[] = [];
  private ending: { error: unknown } | undefined;

  /** Of the SDK: use `client.connect`. */
  constructor(
    private readonly carrier: Carrier,
    private readonly method: Method<I, O>,
    private readonly options: ConnectOptions<O>,
  ) {
    this.closed = this.run();
  }

  get isOpen(): boolean {
    const { socket } = this;
    return socket !== undefined && socket.readyState === socket.OPEN && !this.carrier.scope.signal.aborted;
  }

  /** Waits until the connection is open. Rejects if it ends first. */
  async ready(): Promise<void> {
    if (this.ending) throw this.ending.error;
    if (!this.isOpen) await new Promise<void>((resolve, reject) => this.waiting.push({ resolve, reject }));
  }

  /** Sends a message at most once. Throws `Unavailable` unless the connection is open. */
  send(message: Init<I>): void {
    if (!this.socket || !this.isOpen) {
      throw new ConnectError("the connection is not open; check isOpen, or await ready()", Code.Unavailable);
    }
    if (this.socket.bufferedAmount > UNSENT_BYTES_MAX) {
      throw new ConnectError(
        `over ${UNSENT_BYTES_MAX} bytes wait to be sent; send more slowly`,
        Code.ResourceExhausted,
      );
    }
    this.socket.send(this.method.request.encode(message) as Uint8Array<ArrayBuffer>);
  }

  /** Leaves, behind the messages that were sent. */
  close(): void {
    this.carrier.scope.abort();
  }

  private async run(): Promise<void> {
    try {
      for await (const opened of this.carrier.repeat((attempt) => this.attempt(attempt))) {
        for (const waiter of this.waiting.splice(0)) waiter.resolve(opened);
      }
      this.end(new ConnectError("the connection is closed", Code.Canceled));
    } catch (error) {
      // A caller of `ready` gets the error, so it does not count as unhandled.
      if (this.waiting.length > 0) this.closed.catch(() => {});
      this.end(error);
      throw error;
    }
  }

  private end(error: unknown): void {
    this.ending = { error };
    for (const waiter of this.waiting.splice(0)) waiter.reject(error);
  }

  private async *attempt(attempt: Attempt): AsyncGenerator<void> {
    const { settings, connection } = this.carrier;
    const socket = openSocket(settings, connection, attempt, [HEARTBEAT]);
    let hasUpgraded = false;
    let silence: ReturnType<typeof setTimeout> | undefined;
    let accept: (isAccepted: true) => void;
    const accepted = new Promise<true>((resolve) => (accept = resolve));
    const ended = new Promise<CloseEvent>((resolve, reject) => {
      const expectFrame = (withinMs: number): void => {
        clearTimeout(silence);
        silence = setTimeout(() => reject(new NoResponse("the host does not respond")), withinMs);
      };
      expectFrame(settings.heartbeatMs);
      socket.onclose = resolve;
      socket.onopen = () => {
        hasUpgraded = true;
        expectFrame(SILENCE_MAX_MS);
      };
      socket.onmessage = ({ data }: MessageEvent<ArrayBuffer | string>) => {
        if (attempt.signal.aborted) return;
        expectFrame(SILENCE_MAX_MS);
        accept(true);
        try {
          this.receive(socket, data);
        } catch (error) {
          // The application has missed this message, so it must not get later ones.
          socket.onmessage = null;
          reject(new ConnectError(`a message was not handled: ${String(error)}`, Code.Internal, {}, [], error));
        }
      };
    });
    try {
      if ((await until(attempt.signal, Promise.race([accepted, ended]))) === true) yield;
      const event = await until(attempt.signal, ended);
      if (!hasUpgraded) throw await whyRefused(settings, connection, attempt);
      hasEndedWell(event);
    } finally {
      clearTimeout(silence);
      this.socket = undefined;
      socket.onmessage = null;
      socket.close();
    }
  }

  private receive(socket: WebSocket, data: ArrayBuffer | string): void {
    if (this.socket !== socket) {
      this.socket = socket;
      this.options.onOpen?.();
    }
    if (typeof data !== "string") this.options.onMessage(this.method.response.decode(new Uint8Array(data)));
  }
}
