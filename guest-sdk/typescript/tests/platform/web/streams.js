import { attempt, bytes, collect, encoded, streamOf } from "./helpers.js";

export async function streamsArePipedAndTeed() {
  const doubled = new TransformStream({ transform: (chunk, controller) => controller.enqueue(2 * chunk), flush: (controller) => controller.enqueue("end") });
  const [one, other] = streamOf(1, 2).pipeThrough(doubled).tee();
  const written = [];
  await one.pipeTo(new WritableStream({ write: (chunk) => void written.push(chunk), close: () => void written.push("closed") }, new CountQueuingStrategy({ highWaterMark: 1 })));
  return [written, await collect(other), await collect(ReadableStream.from(["a", Promise.resolve("b")])), String(one), one.constructor.name];
}

export async function anAbortEndsAPipe() {
  const [controller, seen] = [new AbortController(), []];
  const source = new ReadableStream({ pull: (own) => own.enqueue(1), cancel: (reason) => void seen.push(["cancel", reason]) });
  const sink = new WritableStream({ write: () => controller.abort("why"), abort: (reason) => void seen.push(["abort", reason]) });
  return [await attempt(() => source.pipeTo(sink, { signal: controller.signal })), seen];
}

export async function bytesAreReadIntoOwnBuffers() {
  const reader = new Blob(["abc"]).stream().getReader({ mode: "byob" });
  const read = async () => (await reader.read(new Uint8Array(2))).value;
  return [await read(), await read(), await read()];
}

export function aLockedStreamIsRefused() {
  const stream = streamOf();
  stream.getReader();
  return stream.getReader();
}

const through = async (transform, ...chunks) => new Uint8Array(await new Response(streamOf(...chunks).pipeThrough(transform)).arrayBuffer());
const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
const HELLO = { gzip: "H4sIAAAAAAAAA8tIzcnJBwCGphA2BQAAAA==", deflate: "eJzLSM3JyQcABiwCFQ==", "deflate-raw": "y0jNyckHAA==" };

export async function dataAreCompressedAndDecompressed() {
  const text = Array.from({ length: 30_000 }, (_, at) => at).join();
  const results = [];
  for (const [format, hello] of Object.entries(HELLO)) {
    const packed = await through(new CompressionStream(format), encoded(text), encoded("!"));
    const unpacked = new TextDecoder().decode(await through(new DecompressionStream(format), packed));
    results.push([packed.length < text.length / 2, unpacked === `${text}!`, await through(new DecompressionStream(format), ...Array.from(fromBase64(hello), (byte) => bytes(byte)))]);
  }
  return results;
}

export async function damagedDataAreRefused() {
  const whole = fromBase64(HELLO.gzip);
  const fails = (data) => through(new DecompressionStream("gzip"), data).then(() => false, () => true);
  return [await fails(whole.subarray(0, -1)), await fails(whole.with(-6, 0)), await fails(encoded("plain text")), attempt(() => new CompressionStream("zip"))];
}
