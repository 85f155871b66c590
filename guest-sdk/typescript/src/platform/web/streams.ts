// The Streams Standard, by web-streams-polyfill.

import * as streams from "web-streams-polyfill";
import { type Carrier, whenCarried } from "../../loop/async-context.js";
import { expose } from "./idl.js";

for (const [name, kind] of Object.entries(streams)) if (typeof kind === "function") expose(kind, name);

export * from "web-streams-polyfill";

whenCarried((carrier) => {
  keepContext(carrier, streams.ReadableStreamDefaultController, ["pull", "cancel"]);
  keepContext(carrier, streams.ReadableByteStreamController, ["pull", "cancel"]);
  keepContext(carrier, streams.WritableStreamDefaultController, ["write", "close", "abort"]);
  keepContext(carrier, streams.TransformStreamDefaultController, ["transform", "flush", "cancel"]);
});

/**
 * A stream's callbacks run in the context in which it was made, since the SDK reads a response outside of the code's `run`.
 * The polyfill assigns each callback to a field of the controller, where a setter can bind it.
 */
function keepContext(carrier: Carrier, controller: { prototype: object }, callbacks: readonly string[]): void {
  // The standard fixes the properties of the prototype itself.
  const setters = {};
  Object.setPrototypeOf(controller.prototype, setters);
  for (const name of callbacks) {
    const field = `_${name}Algorithm`;
    Object.defineProperty(setters, field, {
      set(this: object, callback: (() => unknown) | undefined) {
        const value = callback && carrier.hasContext() ? carrier.bind(callback) : callback;
        Object.defineProperty(this, field, { value, writable: true, enumerable: true, configurable: true });
      },
    });
  }
}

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
