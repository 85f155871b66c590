import Stream, { PassThrough, Readable, Transform, Writable } from "node:stream";
import { buffer, json, text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { ReadableStream as Imported } from "node:stream/web";
import { promisify } from "node:util";
import zlib from "node:zlib";
import { attempt } from "./attempt.js";

const upper = () => new Transform({ transform: (chunk, _, done) => done(null, String(chunk).toUpperCase()) });

export async function streamEvents() {
  const seen = [];
  const [source, target] = [Readable.from(["a", "b"]), new Writable({ highWaterMark: 1, write: (chunk, _, done) => (seen.push(chunk), process.nextTick(done)) })];
  for (const name of ["end", "finish", "close", "pipe"]) for (const stream of [source, target]) stream.on(name, () => seen.push(`${name} ${stream === source}`));
  await pipeline(source, upper(), target);
  return [seen, source instanceof Stream, await Readable.from([1, 2, 3]).map((n) => n * 2).filter((n) => n > 2).toArray()];
}

export async function streamFailure() {
  const [failing, next] = [new Transform({ transform: (_chunk, _, done) => done(new RangeError()) }), new PassThrough()];
  return [await pipeline(Readable.from(["a"]), failing, next).catch((error) => error), next.destroyed];
}

export async function streamsOfTheWeb() {
  const seen = [];
  await pipeline(Readable.fromWeb(new Blob(["a", "b"]).stream()), Writable.fromWeb(new WritableStream({ write: (chunk) => void seen.push(...chunk) })));
  const through = upper();
  const [passed] = await Promise.all([text(through), Readable.toWeb(Readable.from([Buffer.from("é")])).pipeTo(Writable.toWeb(through))]);
  const decoded = await Readable.from([Buffer.of(0xc3), Buffer.of(0xa9)], { objectMode: false }).setEncoding("utf8").toArray();
  return [seen, passed, decoded, await json(Readable.from(["[1", "]"])), Imported === ReadableStream];
}

export async function compression() {
  const long = "stead ".repeat(5000);
  const fromNode = Buffer.from("H4sIAAAAAAAAA8tIzcnJBwCGphA2BQAAAA==", "base64");
  return [
    [["gzip", "gunzip"], ["deflate", "inflate"], ["deflateRaw", "inflateRaw"], ["deflate", "unzip"]].map(([to, from]) => String(zlib[`${from}Sync`](zlib[`${to}Sync`](long))) === long),
    await promisify(zlib.unzip)(fromNode),
    String(await buffer(Readable.from([long, "!"]).pipe(zlib.createGzip({ level: 1 })).pipe(zlib.createGunzip()))).length,
    attempt(() => zlib.gunzipSync("this is no gzip")),
    attempt(() => zlib.gunzipSync(zlib.gzipSync(long), { maxOutputLength: 100 })),
    zlib.constants.Z_BEST_SPEED,
  ];
}
