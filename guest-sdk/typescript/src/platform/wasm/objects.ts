// `WebAssembly.Memory`, `Table` and `Global`.

import { engine } from "../../guest/engine.js";
import type { Limits, ValueType } from "./linked.js";

export const PAGE_BYTES = 65_536;
const PAGES_MAX = 65_536;
/** As in the standard. */
const ELEMENTS_MAX = 10_000_000;

/** The key of what an instance needs of these objects. */
export const INNER = Symbol("inner");

function count(value: unknown, what: string, max = 2 ** 32 - 1): number {
  const number = Math.trunc(Number(value));
  if (!(number >= 0 && number < 2 ** 32)) throw new TypeError(`${what} has to be a number from 0 on, not ${String(value)}`);
  if (number > max) throw new RangeError(`${what} is ${number}, and may be at most ${max}`);
  return number;
}

function limitsOf({ initial, maximum }: Limits, max: number): Limits {
  if (maximum !== undefined) maximum = count(maximum, "maximum");
  return { initial: count(initial, "initial", Math.min(maximum ?? max, max)), maximum };
}

export class Memory {
  readonly [INNER]: { buffer: ArrayBuffer; maximum: number | undefined };

  constructor(descriptor: Limits & { shared?: boolean }) {
    if (descriptor.shared) throw new TypeError("a function has no threads, and so no shared memory");
    const { initial, maximum } = limitsOf(descriptor, PAGES_MAX);
    this[INNER] = { buffer: new ArrayBuffer(initial * PAGE_BYTES), maximum };
  }

  get buffer(): ArrayBuffer {
    return this[INNER].buffer;
  }

  grow(pages: number): number {
    const before = growMemory(this, count(pages, "the number of pages"));
    if (before < 0) throw new RangeError(`the memory may have at most ${this[INNER].maximum ?? PAGES_MAX} pages`);
    return before;
  }
}

/** -1 beyond the maximum. At the instance's limit it throws: code that went on could compute another result than its replay. */
export function growMemory({ [INNER]: memory }: Memory, pages: number): number {
  const before = memory.buffer.byteLength / PAGE_BYTES;
  if (before + pages > (memory.maximum ?? PAGES_MAX)) return -1;
  // A page more, for the allocator's own words.
  engine.makeRoom(memory.buffer, Math.min(pages + 1, PAGES_MAX - 1) * PAGE_BYTES);
  memory.buffer = memory.buffer.transfer((before + pages) * PAGE_BYTES);
  return before;
}

export class Table {
  /** `functionAt` is set once it is the table of functions of an instance. */
  readonly [INNER]: { elements: unknown[]; maximum: number | undefined; hasFunctions: boolean; functionAt?: (position: number) => unknown };

  constructor(descriptor: Limits & { element: string }, ...value: unknown[]) {
    const { initial, maximum } = limitsOf(descriptor, ELEMENTS_MAX);
    const hasFunctions = descriptor.element === "anyfunc";
    if (!hasFunctions && descriptor.element !== "externref") throw new TypeError('element has to be "anyfunc" or "externref"');
    this[INNER] = { elements: new Array(initial).fill(value[0] === undefined && hasFunctions ? null : value[0]), maximum, hasFunctions };
  }

  get length(): number {
    return this[INNER].elements.length;
  }

  get(position: number): unknown {
    const { elements, functionAt } = this[INNER];
    position = count(position, "the index", elements.length - 1);
    return functionAt ? functionAt(position) : elements[position];
  }

  set(position: number, value?: unknown): void {
    changeable(this)[count(position, "the index", this.length - 1)] = value;
  }

  grow(more: number, value?: unknown): number {
    const before = growTable(this, count(more, "the number of elements"), value);
    if (before < 0) throw new RangeError(`the table may have at most ${this[INNER].maximum ?? ELEMENTS_MAX} elements`);
    return before;
  }
}

function changeable({ [INNER]: table }: Table): unknown[] {
  if (table.hasFunctions) throw new TypeError("a table of functions cannot be changed; give the instance that function as an import");
  return table.elements;
}

/** -1 beyond the maximum. */
export function growTable(table: Table, more: number, value: unknown): number {
  const [elements, before] = [changeable(table), table.length];
  if (before + more > Math.min(table[INNER].maximum ?? Infinity, ELEMENTS_MAX)) return -1;
  while (more-- > 0) elements.push(value);
  return before;
}

const LETTERS: Record<string, ValueType> = { i32: "i", i64: "l", f32: "f", f64: "d", externref: "e" };
const ARRAYS = { i: Int32Array, l: BigInt64Array, f: Float32Array, d: Float64Array };

export class Global {
  /** A typed array converts values as WebAssembly does. A vector has no cell. */
  readonly [INNER]: { type: ValueType; isMutable: boolean; cell: Record<0, unknown> | undefined };

  constructor({ value: name, mutable }: { value: string; mutable?: boolean }, value?: unknown) {
    const type = LETTERS[name];
    if (!type) throw new TypeError(`value has to be one of ${Object.keys(LETTERS).join(", ")}`);
    this[INNER] = { type, isMutable: Boolean(mutable), cell: cellOf(type) };
    if (value !== undefined) this[INNER].cell![0] = value;
  }

  get value(): unknown {
    return visibleCell(this)[0];
  }

  set value(value: unknown) {
    if (!this[INNER].isMutable) throw new TypeError("the global is immutable");
    visibleCell(this)[0] = value;
  }

  valueOf(): unknown {
    return this.value;
  }
}

function cellOf(type: ValueType, buffer = new ArrayBuffer(8), offset = 0): Record<0, unknown> | undefined {
  if (type === "v") return undefined;
  return type === "e" ? [undefined] : (new (ARRAYS[type] as Int32ArrayConstructor)(buffer, offset, 1) as unknown as Record<0, unknown>);
}

function visibleCell({ [INNER]: { cell } }: Global): Record<0, unknown> {
  if (!cell) throw new TypeError("JavaScript cannot take a vector");
  return cell;
}

/** A global of an instance. Without a buffer, it has a place of its own. */
export function globalIn(type: ValueType, isMutable: boolean, buffer?: ArrayBuffer, offset?: number): Global {
  return Object.assign(Object.create(Global.prototype) as Global, { [INNER]: { type, isMutable, cell: cellOf(type, buffer, offset) } });
}
