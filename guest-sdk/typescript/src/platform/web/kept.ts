// Streams whose state is in the library `text`: decoders and compressors.

import { call } from "../libraries/text.js";

let count = 0;
/** To free those that were abandoned. A FinalizationRegistry needs jobs, which an entity never runs. */
const open = new Map<string, WeakRef<Kept>>();
let sweepAt = 4;

function sweep(): void {
  for (const [id, stream] of open) if (!stream.deref() && open.delete(id)) call("drop", id);
  sweepAt = 2 * open.size + 4;
}

export class Kept {
  readonly #id = String(++count);
  /** How the library begins the stream. That waits for the first part, because the library's memory is not kept from the build. */
  #opening: [string, ...string[]] | undefined;

  constructor(...opening: [operation: string, ...settings: string[]]) {
    this.#opening = opening;
  }

  /** The library forgets the stream after its last part. */
  push(bytes: Uint8Array, isLast: boolean): Uint8Array {
    if (this.#opening) {
      const [operation, ...settings] = this.#opening;
      call(operation, this.#id, ...settings);
      this.#opening = undefined;
      if (open.set(this.#id, new WeakRef(this)).size >= sweepAt) sweep();
    }
    if (isLast) open.delete(this.#id);
    return call("push", this.#id, bytes, isLast ? "last" : "");
  }
}
