// One attempt of a call, over a transport of Connect.

import { create, type DescMethodStreaming, type DescMethodUnary, fromBinary, toBinary } from "@bufbuild/protobuf";
import { type Empty, EmptySchema } from "@bufbuild/protobuf/wkt";
import { Code, ConnectError, type Transport } from "@connectrpc/connect";
import { WRITE_TOKEN, type WriteTokens } from "./write-tokens.js";

export const HEALTH = { service: "grpc.health.v1.Health", method: "Check", payload: new Uint8Array() };

export interface Attempt {
  readonly target: { readonly service: string; readonly method: string; readonly payload: Uint8Array };
  readonly signal: AbortSignal;
  readonly headers?: Headers;
  readonly token?: string | undefined;
  /** They are sent, and those of the response are added. */
  readonly writes?: WriteTokens;
  readonly timeoutMs?: number | undefined;
  readonly onHeader?: ((headers: Headers) => void) | undefined;
}

export interface Settings {
  /** Without a slash at its end. */
  readonly url: string;
  readonly http2: boolean | undefined;
  readonly heartbeatMs: number;
}

/** What differs between browsers and Node.js. Attempts throw the host's `ConnectError`, or `NoResponse`. */
export interface Connection {
  unary(attempt: Attempt): Promise<Uint8Array>;
  stream(attempt: Attempt): AsyncIterable<Uint8Array>;
  /** A stream that stays open for long, and whose reader needs only the newest message. */
  subscribe(attempt: Attempt): AsyncIterable<Uint8Array>;
  socket(url: string, protocols: string[]): WebSocket;
  close(): void;
}

/** The host did not say how an attempt ended. */
export class NoResponse extends Error {
  constructor(
    message: string,
    /** False only if it is certain that the request did not leave. */
    readonly isSent = true,
    cause?: unknown,
  ) {
    super(message, { cause });
  }
}

/** Something else has responded, such as a proxy. Whatever it says, the request may have reached the host. */
export class ForeignResponse extends NoResponse {
  constructor(readonly said: ConnectError) {
    super(`the response is not from a Stead host: ${said.rawMessage || Code[said.code]}`, true, said);
  }
}

/** Whether a proxy has refused a request, rather than failed to reach the host. It may never pass that path on. */
export function isRefusedByProxy(error: unknown): boolean {
  return error instanceof ForeignResponse && error.said.code !== Code.Unavailable;
}

function send(transport: Transport, attempt: Attempt): Promise<{ header: Headers; message: Empty }> {
  const method = methodOf(attempt, "unary") as DescMethodUnary<typeof EmptySchema, typeof EmptySchema>;
  return transport.unary(method, attempt.signal, undefined, headersOf(attempt), carrier(attempt.target.payload));
}

export async function unary(transport: Transport, attempt: Attempt): Promise<Uint8Array> {
  const response = await send(transport, attempt).catch(async (error: unknown) => {
    throw await failureOf(error, transport, attempt);
  });
  attempt.writes?.keep(response.header);
  attempt.onHeader?.(response.header);
  return toBinary(EmptySchema, response.message);
}

export async function* stream(transport: Transport, attempt: Attempt): AsyncGenerator<Uint8Array> {
  const method = methodOf(attempt, "server_streaming") as DescMethodStreaming<typeof EmptySchema, typeof EmptySchema>;
  const request = (async function* (): AsyncGenerator<Empty> {
    yield carrier(attempt.target.payload);
  })();
  const response = await transport.stream(method, attempt.signal, undefined, headersOf(attempt), request).catch(async (error: unknown) => {
    const failure = await failureOf(error, transport, attempt);
    // Connect does not read this refusal, and calls it unknown.
    if (failure instanceof NoResponse || failure.rawMessage !== "HTTP 415") throw failure;
    throw new ConnectError(`${method.parent.typeName}.${method.name} does not stream; use client.call`, Code.InvalidArgument);
  });
  attempt.writes?.keep(response.header);
  attempt.onHeader?.(response.header);
  try {
    for await (const message of response.message) yield toBinary(EmptySchema, message);
    attempt.writes?.keep(response.trailer);
  } catch (reason) {
    const error = ConnectError.from(reason);
    // Only the error in the last message of a stream has the headers.
    if (!error.metadata.has("content-type")) throw new NoResponse(error.rawMessage, true, error);
    attempt.writes?.keep(error.metadata);
    throw error;
  }
}

/** The SDK's messages encode themselves. Connect carries their bytes as the unknown fields of an Empty, which it keeps. */
function carrier(payload: Uint8Array): Empty {
  return payload.length > 0 ? fromBinary(EmptySchema, payload) : create(EmptySchema);
}

/** What a transport reads of a method's descriptor. */
function methodOf({ target }: Attempt, methodKind: string): unknown {
  const parent = { kind: "service", typeName: target.service };
  return { kind: "rpc", parent, name: target.method, methodKind, input: EmptySchema, output: EmptySchema, idempotency: 0 };
}

function headersOf({ headers, token, writes, timeoutMs }: Attempt): Headers {
  const all = new Headers(headers);
  for (const written of writes?.current() ?? []) all.append(WRITE_TOKEN, written);
  if (token !== undefined) all.set("authorization", `Bearer ${token}`);
  // Not the transport's timeout: the client has its own timer for all attempts.
  if (timeoutMs !== undefined) all.set("connect-timeout-ms", String(Math.ceil(timeoutMs)));
  return all;
}

/** What the host says of its error: `not-run`, `forward` or `other`. Null for the error of a proxy, and within a stream. */
export function markOf(error: unknown): string | null {
  return error instanceof ConnectError ? error.metadata.get("stead-error") : null;
}

const NOT_CONNECTED = new Set<unknown>(["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN"]);

/** Connect gives broken connections and a proxy's statuses the codes by which the host promises that nothing was stored. */
async function failureOf(reason: unknown, transport: Transport, attempt: Attempt): Promise<ConnectError | NoResponse> {
  const error = ConnectError.from(reason);
  const { metadata, code, cause } = error;
  if (metadata.keys().next().done) return new NoResponse(error.rawMessage, !NOT_CONNECTED.has((cause as { code?: unknown } | undefined)?.code), error);
  const isSimilar = code !== Code.Unavailable && metadata.get("content-type") === "application/json" && metadata.has("x-request-id");
  if (markOf(error) === null && !(isSimilar && (await lacksMarks(transport, attempt)))) return new ForeignResponse(error);
  // A call may fail after some of its commands.
  attempt.writes?.keep(metadata);
  return error;
}

/** Hosts before 69c1b509 do not mark their errors, and a proxy may drop the mark. So this asks for an error that only a host gives. */
function lacksMarks(transport: Transport, { signal, token }: Attempt): Promise<boolean> {
  const service = "stead.Absent";
  // The name is the first field of the request.
  const payload = Uint8Array.of(10, service.length, ...new TextEncoder().encode(service));
  return send(transport, { target: { ...HEALTH, payload }, signal, token }).then(
    () => false,
    (error: unknown) => markOf(error) === null && ConnectError.from(error).rawMessage === `no service ${service} is deployed`,
  );
}
