// Calls and subscriptions, each made of attempts.

import { connect } from "#connection";
import { Code, ConnectError } from "@connectrpc/connect";
import { type Call, IDEMPOTENCY_KEY, TIMEOUT_MS } from "../call.js";
import type { StreamsBothWays } from "../connections.js";
import type { Init, MessageType, Method } from "../protobuf/types.js";
import { decodeDelay, RETRY_INFO } from "../retry-info.js";
import { type Attempt, type Connection, ForeignResponse, markOf, NoResponse, type Settings } from "./connection.js";
import { type Carrier, type ConnectOptions, EntityConnection } from "./entity-connection.js";
import { CallAtPath, pathOf } from "./handler-path.js";
import { Heartbeat } from "./heartbeat.js";
import { CommandOrder } from "./order.js";
import { Backoff, RepeatableMethods } from "./retries.js";
import { linked, until, within } from "./signals.js";
import { overSocket, whyRefused } from "./socket.js";
import { callerOf, Tokens, type TokenSource } from "./tokens.js";
import { WriteTokens } from "./write-tokens.js";

export interface ClientOptions {
  /** The services port. In a browser it may be relative, and the default is the origin of the page. */
  url?: string | undefined;
  token?: TokenSource | undefined;
  /** The deadline of a call with all its attempts, unless it has one by `withTimeout`. The default is 30 s. */
  timeoutMs?: number | undefined;
  /** After a silence of this length the client checks its connection, and waits as long for a response. The default is 15 s. */
  heartbeatMs?: number | undefined;
  /** Set it to false behind a proxy that has only HTTP/1.1. */
  http2?: boolean | undefined;
  /** Whether a call may be sent again. For undefined, the client asks the host. */
  repeatable?: ((call: Pick<Call, "service" | "method">) => boolean | undefined) | undefined;
  /** Set it to false to send several commands to one entity at once. They may then take effect in any order. */
  ordered?: boolean | undefined;
}

export interface CallOptions {
  signal?: AbortSignal | undefined;
  /** Gets the headers of the successful response. An error has them in `metadata`. */
  onHeader?: ((headers: Headers) => void) | undefined;
}

export interface WatchOptions {
  /** Ends the subscription, without an error. */
  signal?: AbortSignal | undefined;
  /** The subscription is interrupted: the last result may be outdated until the next one arrives. */
  onInterrupted?: ((error: ConnectError) => void) | undefined;
}

const TIMER_MAX_MS = 2 ** 31 - 1;
/** A subscription that has lasted so long begins its next backoff anew. */
const STABLE_AFTER_MS = 5_000;

/** These pass, unless they are a function's rejection, which looks the same. So a call gets only a few attempts for them. */
const MAY_PASS = new Set([Code.ResourceExhausted, Code.Aborted, Code.Unknown, Code.DeadlineExceeded]);
const MAY_PASS_ATTEMPTS_MAX = 4;
/** The command may have taken effect. */
const IN_DOUBT = new Set([Code.Unknown, Code.DeadlineExceeded, Code.Canceled]);
/** The host may give these before it looks for the idempotency key, so they say nothing of earlier attempts. */
const BEFORE_KEY = new Set([Code.Unavailable, Code.ResourceExhausted, Code.Aborted, Code.Unauthenticated, Code.PermissionDenied, Code.Unimplemented, Code.DataLoss]);

export function createClient(options: ClientOptions = {}): Client {
  return new Client(options);
}

/** Makes the calls that generated services describe: `client.call(Seat.hold({ id: "A1" }))`. Failures are `ConnectError`s. */
export class Client {
  private readonly settings: Settings;
  private readonly connection: Connection;
  private readonly tokens: Tokens;
  private readonly heartbeat: Heartbeat;
  private readonly methods: RepeatableMethods;
  private readonly timeoutMs: number;
  private readonly writes = new WriteTokens();
  private readonly order = new CommandOrder((call, signal) => this.isRepeatable(call, signal));
  private readonly closing = new AbortController();
  private readonly running = new Set<AbortController>();

  constructor(private readonly options: ClientOptions = {}) {
    const url = baseUrl(options.url);
    const heartbeatMs = duration("heartbeatMs", options.heartbeatMs ?? 15_000);
    this.timeoutMs = duration("timeoutMs", options.timeoutMs ?? 30_000);
    this.settings = { url, http2: options.http2, heartbeatMs };
    this.connection = connect(this.settings);
    this.tokens = new Tokens(options.token);
    this.heartbeat = new Heartbeat(this.connection, heartbeatMs);
    this.methods = new RepeatableMethods(url, this.connection, this.closing.signal);
  }

  /** Calls a unary method with a new idempotency key, unless the call has one. Retries what is safe to repeat. */
  async call<R extends object>(call: Call<R>, options: CallOptions = {}): Promise<R> {
    const { headers, timeoutMs: ownMs } = readMetadata(call);
    const [calledAt, timeoutMs] = [Date.now(), ownMs ?? this.timeoutMs];
    // A long line of commands is no reason to give up while it moves.
    const deadline = (movedAt: number): number => (ownMs === undefined ? Math.max(calledAt, movedAt) : calledAt) + timeoutMs;
    if (!headers.has("idempotency-key")) headers.set("idempotency-key", newKey());
    const late = (): ConnectError => new ConnectError(`there was no response within ${timeoutMs} ms`, Code.DeadlineExceeded);
    const scope = this.begin(options.signal);
    try {
      const send = (end: number): Promise<Uint8Array> => within(scope.signal, Math.max(end - Date.now(), 1), late, (signal) => this.attempts(call, headers, end, signal, options));
      return decode(call, await (this.options.ordered === false ? send(deadline(0)) : this.order.run(call, scope.signal, deadline, send)));
    } finally {
      scope.abort();
    }
  }

  private async attempts<R extends object>(call: Call<R>, headers: Headers, deadline: number, signal: AbortSignal, options: CallOptions): Promise<Uint8Array> {
    const backoff = new Backoff();
    let failure: ConnectError | undefined;
    let caller: string | undefined;
    let [isInDoubt, hasRefreshed, isChallenged, mayPassAttempts] = [false, false, false, 0];
    let received: Headers | undefined;
    let payload: Uint8Array | undefined;
    try {
      while (!payload) {
        const token = await this.tokens.get(signal);
        // For another caller, the same key would be a new command.
        if (failure && callerOf(token) !== caller && (isInDoubt || caller !== undefined)) {
          throw new ConnectError("the token changed to another caller between two attempts", Code.Unauthenticated);
        }
        caller = callerOf(token);
        // The clock counts too, because timers stand still while a laptop sleeps, and keys expire.
        const timeoutMs = deadline - Date.now();
        if (timeoutMs <= 0) throw failure ?? new ConnectError("the deadline has passed", Code.DeadlineExceeded);
        try {
          const onHeader = (found: Headers): void => void (received = found);
          payload = await until(signal, this.connection.unary({ target: call, headers, token, writes: this.writes, timeoutMs, signal, onHeader }));
        } catch (error) {
          if (signal.aborted) throw (failure = cancellation(signal));
          const hasNotRun = error instanceof NoResponse ? !error.isSent : markOf(error) === "not-run";
          failure = asConnectError(error, hasNotRun ? Code.Unavailable : Code.Unknown);
          isInDoubt ||= IN_DOUBT.has(failure.code);
          isChallenged ||= this.noteChallenge(error, token);
          if (failure.code === Code.Unauthenticated) {
            this.tokens.refuse(token);
            if (hasRefreshed || !this.tokens.canRefresh) throw failure;
            hasRefreshed = true;
          } else if (!(error instanceof NoResponse) && failure.code !== Code.Unavailable) {
            if (!MAY_PASS.has(failure.code) || ++mayPassAttempts === MAY_PASS_ATTEMPTS_MAX) throw failure;
          }
          // The key protects the command, but not the action that it forwards to.
          if (markOf(error) === "forward") throw failure;
          const askedMs = delayOf(failure);
          if (askedMs >= timeoutMs || (!hasNotRun && !(await this.isRepeatable(call, signal)))) throw failure;
          await backoff.wait(signal, askedMs);
        }
      }
    } catch (error) {
      let last = signal.aborted ? cancellation(signal) : ConnectError.from(error);
      // If the time ran out between attempts, the last one says more.
      if (signal.aborted && last.code === Code.DeadlineExceeded) last = failure ?? last;
      if (!isInDoubt || !BEFORE_KEY.has(last.code)) throw last;
      throw new ConnectError(`an earlier attempt may have taken effect; then: ${last.message}`, Code.Unknown, last.metadata, [], last);
    }
    if (received) options.onHeader?.(received);
    return payload;
  }

  /** The results of a live method, now and after each change. Reconnects until the loop is left, or an error is final. */
  async *watch<R extends object>(call: Call<R>, options: WatchOptions = {}): AsyncGenerator<R, void> {
    if (call.metadata.length > 0) throw new TypeError("a subscription has no metadata, key or timeout; end it with a signal");
    const scope = this.begin(options.signal);
    // A handler cannot hand over to an action.
    const isRepeatable = pathOf(call) !== undefined;
    yield* this.reconnecting(call, scope, options, isRepeatable, (attempt, controller) => this.results(call, attempt, controller));
  }

  private async *results<R extends object>(call: Call<R>, attempt: Attempt, controller: AbortController): AsyncGenerator<R, void> {
    this.heartbeat.guard(controller);
    for await (const payload of pathOf(call) === undefined ? this.connection.subscribe(attempt) : this.handedOver(attempt)) {
      attempt.signal.throwIfAborted();
      this.heartbeat.restart();
      yield decode(call, payload);
    }
  }

  private async *handedOver(attempt: Attempt): AsyncGenerator<Uint8Array, void> {
    const hasOpened = yield* overSocket(this.settings, this.connection, attempt);
    if (!hasOpened) throw await whyRefused(this.settings, this.connection, attempt);
  }

  /**
   * Opens a connection to an entity, and again after each interruption. `opening` is the request that names the entity, or the path
   * of an HTTP handler that hands the connection over.
   */
  connect<I extends object, O extends object>(method: Method<I, O> & StreamsBothWays, opening: Init<I> | string, options: ConnectOptions<O>): EntityConnection<I, O> {
    if (!method?.streamsRequest || !method.streamsResponse || typeof options?.onMessage !== "function") {
      throw new TypeError("client.connect takes a method whose request and response are streams: client.connect(Rooms.join, { room }, { onMessage })");
    }
    const call = typeof opening === "string" ? new CallAtPath(method, opening) : method(opening);
    const scope = this.begin(options.signal);
    const repeat: Carrier["repeat"] = (attempt) => this.reconnecting(call, scope, options, true, attempt);
    return new EntityConnection({ settings: this.settings, connection: this.connection, scope, repeat }, method, options);
  }

  /** What `open` yields, over as many attempts as it takes. Unless the call `isRepeatable` for certain, this asks the host. */
  private async *reconnecting<T>(
    call: Attempt["target"],
    scope: AbortController,
    options: WatchOptions,
    isRepeatable: boolean,
    open: (attempt: Attempt, controller: AbortController) => AsyncIterable<T>,
  ): AsyncGenerator<T, void> {
    let backoff = new Backoff();
    let wasRefused = false;
    let isChallenged = false;
    try {
      for (;;) {
        const attempt = linked(scope.signal);
        const { signal } = attempt;
        let token: string | undefined;
        let liveSince: number | undefined;
        let failure: ConnectError;
        try {
          token = await this.tokens.get(signal);
          for await (const value of open({ target: call, token, writes: this.writes, signal }, attempt)) {
            liveSince ??= Date.now();
            yield value;
          }
          signal.throwIfAborted();
          return;
        } catch (error) {
          scope.signal.throwIfAborted();
          failure = asConnectError(signal.aborted ? signal.reason : error, Code.Unavailable);
          isChallenged = liveSince === undefined && (isChallenged || this.noteChallenge(error, token));
        } finally {
          attempt.abort();
        }
        if (liveSince !== undefined || failure.code !== Code.Unauthenticated) wasRefused = false;
        if (failure.code === Code.Unauthenticated) {
          // After a result, a deploy may have changed the rules, so the token may still do.
          if (liveSince === undefined) {
            this.tokens.refuse(token);
            if (wasRefused || !this.tokens.canRefresh) throw failure;
            wasRefused = true;
          }
        } else if (failure.code !== Code.Unavailable && !MAY_PASS.has(failure.code)) {
          throw failure;
        }
        options.onInterrupted?.(failure);
        if (liveSince !== undefined && Date.now() - liveSince > STABLE_AFTER_MS) backoff = new Backoff();
        await backoff.wait(scope.signal);
        // An action that streams would run again. If the host does not say, the choice of `watch` counts.
        const said: boolean | undefined = isRepeatable || (await this.isRepeatable(call, scope.signal, false));
        if (said === false) throw failure;
        isRepeatable = said === true;
      }
    } catch (error) {
      if (!scope.signal.aborted) throw error;
    } finally {
      scope.abort();
    }
  }

  /** Every message of an action's streamed response. It has one attempt, and no deadline but that of `withTimeout`. */
  async *stream<R extends object>(call: Call<R>, options: CallOptions = {}): AsyncGenerator<R, void> {
    const { headers, timeoutMs } = readMetadata(call);
    const scope = this.begin(options.signal);
    const { signal } = scope;
    const late = (): void => scope.abort(new ConnectError(`the stream did not end within ${timeoutMs} ms`, Code.DeadlineExceeded));
    const timer = timeoutMs === undefined ? undefined : setTimeout(late, timeoutMs);
    let token: string | undefined;
    try {
      token = await this.tokens.get(signal);
      for await (const payload of this.connection.stream({ target: call, headers, token, writes: this.writes, timeoutMs, signal, onHeader: options.onHeader })) {
        signal.throwIfAborted();
        yield decode(call, payload);
      }
    } catch (error) {
      const failure = signal.aborted ? cancellation(signal) : asConnectError(error, Code.Unknown);
      if (failure.code === Code.Unauthenticated) this.tokens.refuse(token);
      this.noteChallenge(error, token);
      throw failure;
    } finally {
      clearTimeout(timer);
      scope.abort();
    }
  }

  /** Ends all subscriptions, and cancels running and later calls. A client that is idle needs no closing. */
  close(): void {
    this.closing.abort(new ConnectError("the client is closed", Code.Canceled));
    for (const scope of [...this.running]) scope.abort(this.closing.signal.reason);
    this.connection.close();
  }

  /** Aborts at `close`, with a `ConnectError` as its reason. */
  get closed(): AbortSignal {
    return this.closing.signal;
  }

  private begin(signal: AbortSignal | undefined): AbortController {
    const scope = linked(signal);
    if (this.closing.signal.aborted) scope.abort(this.closing.signal.reason);
    if (!scope.signal.aborted) this.running.add(scope);
    scope.signal.addEventListener("abort", () => this.running.delete(scope));
    return scope;
  }

  /** A gateway may check tokens too. Its refusal ends nothing, but is worth one refresh. */
  private noteChallenge(error: unknown, token: string | undefined): boolean {
    const isChallenge = error instanceof ForeignResponse && error.said.code === Code.Unauthenticated;
    if (isChallenge) this.tokens.refuse(token);
    return isChallenge;
  }

  private async isRepeatable(call: Pick<Call, "service" | "method">, signal: AbortSignal, hasDeadline = true): Promise<boolean | undefined> {
    return this.options.repeatable?.(call) ?? this.methods.has(call.service, call.method, signal, hasDeadline);
  }
}

/** The details of this type that a function has added to its rejection. */
export function detailsOf<T extends object>(error: ConnectError, type: MessageType<T>): T[] {
  return error.details.flatMap((detail) => ("type" in detail && detail.type === type.$type ? [type.decode(detail.value)] : []));
}

/** The milliseconds for which the function wants to be left alone. */
function delayOf({ details }: ConnectError): number {
  return Math.max(0, ...details.map((detail) => ("type" in detail && detail.type === RETRY_INFO ? decodeDelay(detail.value) : 0)));
}

function asConnectError(error: unknown, withoutResponse: Code): ConnectError {
  if (!(error instanceof NoResponse)) return ConnectError.from(error, Code.Internal);
  const message = error instanceof ForeignResponse ? error.message : `the connection failed: ${error.message}`;
  return new ConnectError(message, withoutResponse, {}, [], error.cause);
}

const cancellation = (signal: AbortSignal): ConnectError => ConnectError.from(signal.reason, Code.Canceled);

function decode<R extends object>(call: Call<R>, payload: Uint8Array): R {
  try {
    return call.response.decode(payload);
  } catch (error) {
    throw new TypeError(`the response of ${call.service}.${call.method} is ${(error as Error).message}; generate the types again`, { cause: error });
  }
}

function readMetadata(call: Pick<Call, "metadata">): { headers: Headers; timeoutMs?: number } {
  if (pathOf(call) !== undefined) throw new TypeError("atPath is only for client.watch and useLive; request other paths with fetch");
  const read: { headers: Headers; timeoutMs?: number } = { headers: new Headers() };
  for (const { name, value } of call.metadata) {
    if (name === TIMEOUT_MS) read.timeoutMs = duration("withTimeout", Number(value));
    else if (name === IDEMPOTENCY_KEY) read.headers.set("idempotency-key", value);
    else read.headers.append(name, value);
  }
  return read;
}

/** Pages without TLS have no `crypto.randomUUID`. */
function newKey(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function duration(name: string, ms: number): number {
  if (ms >= 1 && ms <= TIMER_MAX_MS) return ms;
  throw new RangeError(`${name} takes milliseconds from 1 to ${TIMER_MAX_MS}, not ${ms}`);
}

function baseUrl(given: string | undefined): string {
  let url: URL | undefined;
  try {
    url = new URL(given ?? "/", globalThis.location?.href);
  } catch {
    // Its error would show a password.
  }
  if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search) {
    throw new TypeError("url must be the address of a host's services, such as http://127.0.0.1:7832, without a password or a query");
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}
