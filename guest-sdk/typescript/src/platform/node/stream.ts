// `node:stream`: Node's own code, from the package readable-stream. That lacks the bridges to web streams.

import stream from "readable-stream/lib/stream.js";
import { missing } from "./missing.js";

type Streams = typeof import("node:stream");

export const Stream: Streams = stream;
export const { Readable, Writable, Duplex, Transform, PassThrough, addAbortSignal, finished, pipeline, promises } = Stream;
export const { getDefaultHighWaterMark, setDefaultHighWaterMark, isErrored, isReadable } = Stream;
export const { compose, destroy, isDestroyed, isDisturbed, isWritable } = Stream as unknown as Record<string, unknown>;

Object.assign(Readable, {
  fromWeb: (source: AsyncIterable<unknown>, options?: object) => Readable.from(source, { objectMode: false, ...options }),
  toWeb(source: InstanceType<typeof Readable>): ReadableStream {
    const chunks = source[Symbol.asyncIterator]();
    return new ReadableStream({
      async pull(controller) {
        const { done, value } = await chunks.next();
        if (done) controller.close();
        else controller.enqueue(value instanceof Uint8Array && !source.readableObjectMode ? new Uint8Array(value) : value);
      },
      cancel: (reason) => void source.on("error", () => {}).destroy(reason),
    });
  },
});

Object.assign(Writable, {
  fromWeb(target: WritableStream, options?: object): InstanceType<typeof Writable> {
    const writer = target.getWriter();
    return new Writable({
      ...options,
      write: (chunk, _, done) => void writer.write(chunk).then(() => done(), done),
      final: (done) => void writer.close().then(() => done(), done),
      destroy: (error, done) => void writer.abort(error).then(() => done(error), done),
    });
  },
  toWeb(target: InstanceType<typeof Writable>): WritableStream {
    return new WritableStream({
      start: (controller) => void target.on("error", (error) => controller.error(error)),
      write: (chunk) => new Promise((resolve, reject) => target.write(chunk, (error) => (error ? reject(error) : resolve()))),
      close: () => promises.finished(target.end(), { readable: false }),
      abort: (reason) => void target.destroy(reason),
    });
  },
});

for (const name of ["fromWeb", "toWeb"]) Reflect.set(Duplex, name, missing(`stream.Duplex.${name}`, `use Readable.${name} and Writable.${name}`));

export default Stream;
