// The Streams Standard, by web-streams-polyfill.

import * as streams from "web-streams-polyfill";
import { expose } from "./idl.js";

for (const [name, kind] of Object.entries(streams)) if (typeof kind === "function") expose(kind, name);

export * from "web-streams-polyfill";

/** Whether somebody has read from the stream, or cancelled it. The standard has no public way to ask. */
export function isDisturbed(stream: object): boolean {
  return (stream as { _disturbed: boolean })._disturbed;
}

/** A stream of bytes that takes over their buffer when it is read. */
export function streamOf(bytes: () => Uint8Array<ArrayBuffer>): streams.ReadableStream<Uint8Array> {
  return new streams.ReadableStream({
    type: "bytes",
    pull(controller) {
      const all = bytes();
      if (all.length > 0) controller.enqueue(all);
      controller.close();
      controller.byobRequest?.respond(0);
    },
  });
}
