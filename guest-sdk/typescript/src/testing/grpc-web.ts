// Calls of a test host. In gRPC-Web, single and streamed messages look alike.

import { type IncomingMessage, request } from "node:http";
import { message } from "#codec";
import { Any } from "../protobuf/google.js";
import { fromRecord } from "../rejection.js";

const HEAD_BYTES = 5;
const TRAILERS = 0x80;

const Status = message<{ details: Any[] }, "google.rpc.Status">("google.rpc.Status", () => [[3, "details", Any, "repeated"]]);

/** Sends the request at once. Its replies end with a `Rejection` if the call does not succeed. */
export function send(url: string, headers: Record<string, string>, payloads: readonly Uint8Array[]): AsyncGenerator<Uint8Array, void> {
  const body = Buffer.concat(payloads.flatMap((payload) => [head(payload.length), payload]));
  const response = new Promise<IncomingMessage>((resolve, reject) => {
    const options = { method: "POST", agent: false, headers: { ...headers, "content-type": "application/grpc-web+proto" } };
    request(url, options, resolve).on("error", reject).end(body);
  });
  // A stream that the test never reads fails when its host ends.
  response.then((open) => open.on("error", () => {})).catch(() => {});
  return replies(response.then((open) => ({ body: open, status: open.statusCode, fields: new Map(Object.entries(open.headers)) })));
}

export function head(length: number): Buffer {
  const bytes = Buffer.alloc(HEAD_BYTES);
  bytes.writeUInt32BE(length, 1);
  return bytes;
}

export interface Opened {
  status: number | undefined;
  /** The headers. Trailers are added until the body ends. */
  fields: Map<string, unknown>;
  body: AsyncIterable<Buffer>;
}

export function replies(opened: Promise<Opened>): AsyncGenerator<Uint8Array, void> {
  // Who reads the replies gets the error.
  opened.catch(() => {});
  return read(opened);
}

async function* read(opened: Promise<Opened>): AsyncGenerator<Uint8Array, void> {
  const { status, fields, body } = await opened;
  let bytes = Buffer.alloc(0);
  for await (const chunk of body) {
    bytes = Buffer.concat([bytes, chunk]);
    while (status === 200 && bytes.length >= HEAD_BYTES && bytes.length >= HEAD_BYTES + bytes.readUInt32BE(1)) {
      const [flags, data] = [bytes[0]!, bytes.subarray(HEAD_BYTES, HEAD_BYTES + bytes.readUInt32BE(1))];
      bytes = bytes.subarray(HEAD_BYTES + data.length);
      if (flags & TRAILERS) for (const [, name, value] of data.toString().matchAll(/^([^:\r\n]+): *(.*)/gm)) fields.set(name!, value!);
      else yield new Uint8Array(data);
    }
  }
  const code = fields.get("grpc-status");
  if (code === undefined) throw new Error(`the test host's response has no status: HTTP ${status} ${bytes.toString()}`);
  if (code === "0") return;
  const { details } = Status.decode(new Uint8Array(Buffer.from(String(fields.get("grpc-status-details-bin") ?? ""), "base64")));
  throw fromRecord({
    code: Number(code),
    message: decodeURIComponent(String(fields.get("grpc-message") ?? "")),
    details: details.map(({ typeUrl, value }) => ({ typeName: typeUrl.slice(typeUrl.lastIndexOf("/") + 1), data: value })),
  });
}
