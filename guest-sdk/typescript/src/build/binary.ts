// The numbers, lists and sections of WebAssembly's binary format.

export const HEADER_BYTES = 8;

export class Reader {
  constructor(
    readonly bytes: Uint8Array,
    public at = 0,
  ) {}

  get hasMore(): boolean {
    return this.at < this.bytes.length;
  }

  byte(): number {
    if (!this.hasMore) throw new RangeError("the WebAssembly ends too early");
    return this.bytes[this.at++]!;
  }

  number(): number {
    for (let value = 0, weight = 1; ; weight *= 128) {
      const byte = this.byte();
      value += (byte & 127) * weight;
      if (byte < 128) return value;
    }
  }

  signed(): bigint {
    for (let value = 0n, bits = 0; ; bits += 7) {
      const byte = this.byte();
      value |= BigInt(byte & 127) << BigInt(bits);
      if (byte < 128) return BigInt.asIntN(bits + 7, value);
    }
  }

  take(count: number): Uint8Array {
    return this.bytes.subarray(this.at, (this.at += count));
  }

  sized(): Uint8Array {
    return this.take(this.number());
  }

  rest(): Uint8Array {
    return this.take(this.bytes.length - this.at);
  }

  text(): string {
    return Buffer.from(this.sized()).toString();
  }

  list<T>(read: () => T): T[] {
    return Array.from({ length: this.number() }, read);
  }

  /** The number and the content of each section that follows. */
  *sections(): Generator<[number, Uint8Array]> {
    while (this.hasMore) yield [this.byte(), this.sized()];
  }
}

export function toLeb(value: number): number[] {
  const bytes = [];
  for (; value > 127; value = Math.floor(value / 128)) bytes.push((value % 128) + 128);
  return [...bytes, value];
}

export function toSignedLeb(value: number): number[] {
  const bytes = [];
  for (; value < -64 || value > 63; value = Math.floor(value / 128)) bytes.push((value & 127) | 128);
  return [...bytes, value & 127];
}

/** It copies none of them, since they may be megabytes. */
export function afterLength(parts: Uint8Array[]): Uint8Array[] {
  return [Uint8Array.from(toLeb(parts.reduce((sum, part) => sum + part.length, 0))), ...parts];
}

export function sized(...parts: Uint8Array[]): Uint8Array {
  return Buffer.concat(afterLength(parts));
}
