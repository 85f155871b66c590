// The body of a request that `fetch` sends piece by piece.
//
// Many servers refuse a body without a length, and a `content-length` that the code gives may have been copied from another
// body. So a stream of unknown length is first gathered: if it ends meanwhile, its length is known. With full duplex, that
// lasts only a moment. Programs for 0.2.0, which had only half duplex, rely on the length however slow their streams are.

import { loop } from "../../loop.js";
import type { OpenRequest } from "../../requests.js";
import { chunkOf, joined } from "./idl.js";
import { lengthOf } from "./lengths.js";

type Stream = ReadableStream<Uint8Array>;

const WHOLE_BYTES_MAX = 16 * 1024 * 1024;
const PIECE_BYTES = 256 * 1024;
const GATHER_MS_MAX = 1000;
const GATHER_PAUSE_MS_MAX = 200;

let hasReportedWait = false;

/** Whether the host takes the body in one piece. */
export function isWhole(body: Stream | Uint8Array): body is Uint8Array {
  return body instanceof Uint8Array && body.length <= WHOLE_BYTES_MAX;
}

/** For any other body. `declared` is the `content-length` that the code has given. */
export async function prepareBody(
  body: Stream | Uint8Array,
  declared: number | undefined,
  isFullDuplex: boolean,
  signal: AbortSignal | null,
): Promise<Upload | Uint8Array> {
  const upload = new Upload(body);
  if (upload.length !== undefined) return upload;
  const abort = (): void => upload.cancel(signal?.reason);
  signal?.addEventListener("abort", abort);
  try {
    return await upload.gather(declared, isFullDuplex);
  } catch (error) {
    upload.cancel(error);
    throw error;
  } finally {
    signal?.removeEventListener("abort", abort);
  }
}

export class Upload {
  /** Undefined if the body is sent in chunks. */
  length: number | undefined;
  private readonly reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  /** What has been read, and not yet sent. */
  private readonly chunks: Uint8Array[] = [];
  private bytesRead = 0;
  private hasEnded = false;
  /** A read that has outlasted the gathering. */
  private lateRead: Promise<void> | undefined;

  constructor(body: Stream | Uint8Array) {
    if (body instanceof Uint8Array) {
      this.length = body.length;
      this.chunks.push(body);
      this.hasEnded = true;
    } else {
      this.length = lengthOf(body);
      this.reader = body.getReader();
    }
  }

  /** Returns the bytes of a body that turns out to be small. */
  async gather(declared: number | undefined, isFullDuplex: boolean): Promise<Upload | Uint8Array> {
    const canCheck = declared !== undefined && declared <= WHOLE_BYTES_MAX;
    const until = loop("fetch").now() + GATHER_MS_MAX;
    while (!this.hasEnded && !this.lateRead && this.bytesRead <= WHOLE_BYTES_MAX) {
      const read = this.read();
      const isLate = !canCheck && !(await isInTime(read, until));
      if (isLate && (isFullDuplex || declared !== undefined)) {
        this.lateRead = read;
      } else {
        if (isLate) reportWait();
        await read;
      }
    }
    if (this.hasEnded) this.length = this.bytesRead;
    else if (declared !== undefined && declared >= this.bytesRead) this.length = declared;
    return this.hasEnded && this.bytesRead <= PIECE_BYTES ? joined(this.chunks) : this;
  }

  /** Reads the stream only as fast as the server takes it. */
  async sendTo(request: OpenRequest): Promise<void> {
    while (this.chunks.length > 0 || !this.hasEnded) {
      if (this.chunks.length === 0) {
        await (this.lateRead ?? this.read());
        this.lateRead = undefined;
      } else if (!(await request.write(this.takePiece()))) {
        return this.cancel(new Error("the request takes no more of its body"));
      }
    }
    await request.write(null);
  }

  /** The stream then seems to end, so the request must have been closed before. */
  cancel(reason: unknown): void {
    this.reader?.cancel(reason).catch(() => {});
  }

  private async read(): Promise<void> {
    const { done, value } = await this.reader!.read();
    this.hasEnded = done;
    if (done) return;
    const chunk = chunkOf(value, "a body");
    this.bytesRead += chunk.length;
    this.chunks.push(chunk);
  }

  /** Cuts a large chunk, and joins small ones. */
  private takePiece(): Uint8Array {
    const first = this.chunks[0]!;
    if (first.length > PIECE_BYTES) {
      this.chunks[0] = first.subarray(PIECE_BYTES);
      return first.subarray(0, PIECE_BYTES);
    }
    let bytes = 0;
    let count = 0;
    for (const chunk of this.chunks) {
      bytes += chunk.length;
      if (bytes > PIECE_BYTES) break;
      count++;
    }
    const taken = this.chunks.splice(0, count);
    return count === 1 ? first : joined(taken);
  }
}

function reportWait(): void {
  if (hasReportedWait) return;
  hasReportedWait = true;
  console.warn(
    'fetch holds back up to 16 MiB of a slow stream to learn its length; if the server takes chunks, pass duplex: "full"',
  );
}

/** The loop would take `setTimeout` and `Promise.race` for a timeout of the code, and give up its other tasks. */
function isInTime(read: Promise<void>, until: number): Promise<boolean> {
  const running = loop("fetch");
  return new Promise((resolve, reject) => {
    const alarm = { due: Math.min(until, running.now() + GATHER_PAUSE_MS_MAX), ring: () => resolve(false) };
    running.alarms.add(alarm);
    read.finally(() => running.alarms.remove(alarm)).then(() => resolve(true), reject);
  });
}
