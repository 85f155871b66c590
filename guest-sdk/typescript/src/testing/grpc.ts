// Calls of a test host whose request goes on while replies arrive. gRPC-Web cannot do that.

import { connect } from "node:http2";
import { head, type Opened, replies } from "./grpc-web.js";

/** Sends each payload when it comes. If the payloads end with an error, the call is cancelled and its replies end with that error. */
export function converse(url: string, headers: Record<string, string>, payloads: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  const { origin, pathname } = new URL(url);
  // The stream gets the errors of its session too.
  const session = connect(origin).on("error", () => {});
  const stream = session.request({ ...headers, ":method": "POST", ":path": pathname, "content-type": "application/grpc", te: "trailers" });
  const fields = new Map<string, unknown>();
  const keep = (more: object): void => Object.entries(more).forEach(([name, value]) => fields.set(name, value));
  const opened = new Promise<Opened>((resolve, reject) => {
    stream.on("response", (first) => {
      keep(first);
      resolve({ status: first[":status"], fields, body: stream });
    });
    stream.on("trailers", keep).on("error", reject);
    stream.on("close", () => {
      reject(new Error("the test host has closed the call without a response"));
      session.close();
    });
  });
  const write = async (): Promise<void> => {
    for await (const payload of payloads) {
      if (stream.closed) return;
      await new Promise((resolve) => stream.write(Buffer.concat([head(payload.length), payload]), resolve));
    }
    stream.end();
  };
  write().catch((error: Error) => stream.destroy(error));
  return replies(opened);
}
