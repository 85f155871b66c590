// The base of the streams that encode, decode and compress.

import { expose } from "./idl.js";
import { type ReadableStream, TransformStream, type WritableStream } from "./streams.js";

export class Transform<I, O extends { length: number }> {
  readonly #stream: TransformStream<I, O>;

  /** Empty results are left out. */
  constructor(step: (chunk: I) => O[], end: () => O[]) {
    const enqueue = (parts: O[], controller: { enqueue(part: O): void }) => {
      for (const part of parts) if (part.length > 0) controller.enqueue(part);
    };
    this.#stream = new TransformStream<I, O>({
      transform: (chunk, controller) => enqueue(step(chunk), controller),
      flush: (controller) => enqueue(end(), controller),
    });
  }

  get readable(): ReadableStream<O> {
    return this.#stream.readable;
  }

  get writable(): WritableStream<I> {
    return this.#stream.writable;
  }
}
expose(Transform, "GenericTransformStream");
