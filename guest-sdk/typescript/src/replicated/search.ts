// Finds the other encodings of a key without reading all keys. `replicated/search.rs` of the Rust SDK explains how.

/** One character for each byte, so that the engine compares and hashes them. */
type Binary = string;

const DEPTH_MAX = 100;
const STEPS_MAX = 256;
const PADDING_BYTES = 16;
const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;
const FIXED_32 = 5;

/** The parts of which every encoding of one key consists. */
export class Search {
  private readonly parts = new Set<Binary>(defaults());
  private readonly messageTags = new Set<Binary>();
  private readonly sorted: Binary[];
  private readonly lengths: Set<number>;

  constructor(key: Uint8Array) {
    this.addMessage(binaryOf(key), 0);
    this.sorted = [...this.parts].sort();
    this.lengths = new Set(this.sorted.map((part) => part.length));
  }

  /** The stored keys that consist of these parts. */
  candidates(nextKey: (after: Uint8Array | null) => Uint8Array | undefined): Uint8Array[] {
    const found: Uint8Array[] = [];
    let bytes = nextKey(null);
    while (bytes) {
      const stored = binaryOf(bytes);
      const { isCandidate, bound } = this.examine(stored);
      if (isCandidate) found.push(bytes);
      if (bound === undefined) break;
      const after = shortlyBefore(bound);
      bytes = nextKey(after > stored ? Uint8Array.from(after, (byte) => byte.charCodeAt(0)) : bytes);
    }
    return found;
  }

  /** Returns whether the data can be a message. */
  private addMessage(data: Binary, depth: number): boolean {
    let fields = fieldsOf(data);
    if (!fields) return false;
    let isFlat = true;
    for (const field of fields) {
      if ((field.charCodeAt(0) & 7) !== DELIMITED || depth >= DEPTH_MAX) continue;
      const tagEnd = varintEnd(field, 0);
      if (this.addMessage(field.slice(varintEnd(field, tagEnd)), depth + 1)) {
        this.messageTags.add(field.slice(0, tagEnd));
        isFlat = false;
      }
    }
    const isEntry = fields.length === 2 && fields.every((field, at) => field.charCodeAt(0) >> 3 === at + 1);
    if (isFlat && depth > 0 && isEntry) fields = [data, fields.reverse().join("")];
    for (const field of fields) this.parts.add(field);
    return true;
  }

  /** Whether a key consists of the parts, and a lower bound for the next one that does. */
  private examine(stored: Binary): { isCandidate: boolean; bound: Binary | undefined } {
    let bound: Binary | undefined;
    const propose = (next: Binary): void => {
      if (bound === undefined || next < bound) bound = next;
    };
    const starts = new Set([0]);
    for (const at of starts) {
      if (starts.size > STEPS_MAX) return { isCandidate: true, bound: stored };
      const rest = stored.slice(at);
      for (const length of this.lengths) {
        if (length <= rest.length && this.parts.has(rest.slice(0, length))) starts.add(at + length);
      }
      const greater = firstGreater(this.sorted, rest);
      if (greater !== undefined) propose(stored.slice(0, at) + greater);
      const zero = negativeZero(rest);
      if (zero.length !== undefined) starts.add(at + zero.length);
      if (zero.next !== undefined) propose(stored.slice(0, at) + zero.next);
      for (const tag of this.messageTags) {
        if (tag > rest) propose(stored.slice(0, at) + tag);
        if (!rest.startsWith(tag)) continue;
        const end = varintEnd(stored, at + tag.length);
        if (end > stored.length) {
          propose(stored);
          continue;
        }
        starts.add(end);
        propose(stored.slice(0, end - 1) + String.fromCharCode(stored.charCodeAt(end - 1) + 1));
      }
    }
    return { isCandidate: starts.has(stored.length), bound };
  }
}

/** Older SDKs wrote the default key and value of a map's entry. */
function defaults(): Binary[] {
  const fields: Binary[] = [];
  for (const number of [1, 2]) {
    const zeros = (wire: number, size: number): Binary => String.fromCharCode((number << 3) | wire) + "\0".repeat(size);
    fields.push(zeros(VARINT, 1), zeros(FIXED_64, 8), zeros(DELIMITED, 1), zeros(FIXED_32, 4));
  }
  return fields;
}

/** The length of a field with -0 that begins here, and a lower bound for the next such field. */
function negativeZero(rest: Binary): { length?: number; next?: Binary } {
  const first = rest.charCodeAt(0) || 0;
  let tag = first;
  while ((tag & 7) !== FIXED_64 && (tag & 7) !== FIXED_32) tag++;
  if (tag > 0xff) return {};
  if (tag > first) return { next: String.fromCharCode(tag) };
  const end = varintEnd(rest, 0);
  if (end > rest.length) return { next: rest };
  const field = `${rest.slice(0, end)}${"\0".repeat((tag & 7) === FIXED_64 ? 7 : 3)}\x80`;
  if (field > rest) return { next: field };
  const next = rest.slice(0, end - 1) + String.fromCharCode(rest.charCodeAt(end - 1) + 1);
  return rest.startsWith(field) ? { length: field.length, next } : { next };
}

function fieldsOf(data: Binary): Binary[] | undefined {
  const fields: Binary[] = [];
  let at = 0;
  while (at < data.length) {
    const end = fieldEnd(data, at);
    if (end > data.length) return undefined;
    fields.push(data.slice(at, end));
    at = end;
  }
  return fields;
}

/** The result is beyond the data if no whole field begins here. */
function fieldEnd(data: Binary, at: number): number {
  const value = varintEnd(data, at);
  const end = varintEnd(data, value);
  const wire = data.charCodeAt(at) & 7;
  if (data.charCodeAt(at) < 8) return Infinity;
  if (wire === VARINT) return end;
  if (wire === FIXED_64) return value + 8;
  if (wire === FIXED_32) return value + 4;
  if (wire !== DELIMITED) return Infinity;
  let length = 0;
  for (let byte = end - 1; byte >= value; byte--) length = length * 0x80 + (data.charCodeAt(byte) & 0x7f);
  return end + length;
}

function varintEnd(data: Binary, at: number): number {
  while (data.charCodeAt(at) >= 0x80) at++;
  return at + 1;
}

function firstGreater(sorted: Binary[], than: Binary): Binary | undefined {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle]! > than) high = middle;
    else low = middle + 1;
  }
  return sorted[low];
}

/** The host lists the keys after a given one, but the bound itself may be stored. */
function shortlyBefore(bound: Binary): Binary {
  const last = bound.charCodeAt(bound.length - 1);
  return bound.slice(0, -1) + (last > 0 ? String.fromCharCode(last - 1) + "\xff".repeat(PADDING_BYTES) : "");
}

function binaryOf(bytes: Uint8Array): Binary {
  return Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
}
