// What the build appends to the engine's module: types, functions, globals, and slots of its table.

import type { ValueType } from "../../platform/wasm/linked.js";
import { afterLength, HEADER_BYTES, Reader, sized, toLeb, toSignedLeb } from "../binary.js";
import { FUNCREF, FUNCTION_NAMES, type FunctionType, SECTION } from "./file.js";

export const OP = {
  unreachable: 0x00, block: 0x02, end: 0x0b, brIf: 0x0d, return: 0x0f, call: 0x10, callIndirect: 0x11, select: 0x1b,
  localGet: 0x20, localSet: 0x21, localTee: 0x22, globalGet: 0x23, globalSet: 0x24, load: 0x28, const: 0x41, const64: 0x42,
  eqz: 0x45, ltU: 0x49, gtU64: 0x56, add: 0x6a, shrU: 0x76, add64: 0x7c, extendU: 0xad,
};

const I32 = { code: 0x7f, load: [0x28], store: [0x36], zero: [0x41, 0] };

/** An `externref` becomes a number: see `engine/src/wasm.rs`. */
export const TYPES: Record<ValueType, typeof I32> = {
  i: I32,
  e: I32,
  l: { code: 0x7e, load: [0x29], store: [0x37], zero: [0x42, 0] },
  f: { code: 0x7d, load: [0x2a], store: [0x38], zero: [0x43, ...new Uint8Array(4)] },
  d: { code: 0x7c, load: [0x2b], store: [0x39], zero: [0x44, ...new Uint8Array(8)] },
  v: { code: 0x7b, load: [0xfd, 0], store: [0xfd, 11], zero: [0xfd, 12, ...new Uint8Array(16)] },
};

/** An instruction with an index. */
export const op = (code: number, index: number): number[] => [code, ...toLeb(index)];
export const i32 = (value: number): number[] => [OP.const, ...toSignedLeb(value | 0)];
export const load = (type: ValueType, offset: number): number[] => [...TYPES[type].load, 0, ...toLeb(offset)];
export const store = (type: ValueType, offset: number): number[] => [...TYPES[type].store, 0, ...toLeb(offset)];

/** Locals that take a value off the stack, and give it back: one of each type. */
export const SPARES: readonly ValueType[] = ["i", "l", "f", "d", "v"];
export const spare = (type: ValueType): number => Math.max(0, SPARES.indexOf(type));
export const declarations = (types: readonly ValueType[]): number[] => types.flatMap((type) => [1, TYPES[type].code]);

/** The size of the table is part of the engine's machine code, which a host keeps. So a small change of a file should not change it. */
const SLOTS_STEP = 500;

interface Appended {
  name: string;
  type: number;
  body: Uint8Array;
}

export class Appendix {
  /** The globals that describe the running instance. They mean nothing between calls, so a snapshot needs none of them. */
  readonly globals: Record<"frame" | "memory" | "memoryBytes" | "globals" | "hasThrown", number>;
  private readonly sections: [number, Uint8Array][];
  private readonly first: Record<"type" | "function" | "slot", number>;
  private readonly types = new Map<string, { index: number; bytes: Uint8Array }>();
  private readonly functions: (Appended | undefined)[] = [];
  private readonly segments: Uint8Array[] = [];
  private slots = 0;

  constructor(private readonly engine: Uint8Array) {
    this.sections = [...new Reader(engine, HEADER_BYTES).sections()];
    const section = (wanted: number) => new Reader(this.sections.find(([id]) => id === wanted)![1]);
    const count = (id: number) => section(id).number();
    // The engine imports only functions, and has one table: after their count come its type, a flag and its size.
    const table = section(SECTION.table);
    table.take(3);
    this.first = { type: count(SECTION.type), function: count(SECTION.import) + count(SECTION.function), slot: table.number() };
    const global = count(SECTION.global);
    this.globals = { frame: global, memory: global + 1, memoryBytes: global + 2, globals: global + 3, hasThrown: global + 4 };
  }

  get nextSlot(): number {
    return this.first.slot + this.slots;
  }

  type({ parameters, results }: FunctionType): number {
    const codes = [0x60, ...[parameters, results].flatMap((types) => [...toLeb(types.length), ...types.map((type) => TYPES[type].code)])];
    const key = codes.join();
    if (!this.types.has(key)) this.types.set(key, { index: this.first.type + this.types.size, bytes: Uint8Array.from(codes) });
    return this.types.get(key)!.index;
  }

  /** Returns the first of so many indexes of functions, which `define` has to fill. */
  reserve(count: number): number {
    return this.first.function + (this.functions.length += count) - count;
  }

  define(index: number, name: string, type: FunctionType, body: readonly number[]): number {
    this.functions[index - this.first.function] = { name, type: this.type(type), body: Uint8Array.from(body) };
    return index;
  }

  /** Adds so many slots to the table, with functions at some positions. Returns the first slot. */
  addSlots(count: number, functions: Iterable<[position: number, index: number]>): number {
    const first = this.nextSlot;
    const runs: { slot: number; indexes: number[] }[] = [];
    for (const [position, index] of functions) {
      const last = runs.at(-1);
      if (last && last.slot + last.indexes.length === first + position) last.indexes.push(index);
      else runs.push({ slot: first + position, indexes: [index] });
    }
    for (const { slot, indexes } of runs) this.segments.push(Uint8Array.from([0, ...i32(slot), OP.end, ...toLeb(indexes.length), ...indexes.flatMap(toLeb)]));
    this.slots += count;
    return first;
  }

  /** The engine's module with all this. */
  module(): Uint8Array {
    const functions = this.functions as Appended[];
    const added: Record<number, Uint8Array[]> = {
      [SECTION.type]: Array.from(this.types.values(), ({ bytes }) => bytes),
      [SECTION.function]: functions.map(({ type }) => Uint8Array.from(toLeb(type))),
      [SECTION.global]: Object.keys(this.globals).map(() => Uint8Array.of(I32.code, 1, ...I32.zero, OP.end)),
      [SECTION.element]: this.segments,
      [SECTION.code]: functions.map(({ body }) => sized(body)),
    };
    const names = functions.map(({ name }, at) => Buffer.concat([Uint8Array.from(toLeb(this.first.function + at)), sized(Buffer.from(name))]));
    const size = toLeb(Math.ceil(this.nextSlot / SLOTS_STEP) * SLOTS_STEP);
    const changed = (id: number, content: Uint8Array): Uint8Array => {
      if (id === SECTION.table) return Uint8Array.of(1, FUNCREF, 1, ...size, ...size);
      if (id !== SECTION.custom) return added[id] ? extended(content, added[id]) : content;
      const reader = new Reader(content);
      if (reader.text() !== "name") return content;
      return joined(content.subarray(0, reader.at), reader.sections(), (part, list) => (part === FUNCTION_NAMES ? extended(list, names) : list));
    };
    return joined(this.engine.subarray(0, HEADER_BYTES), this.sections, changed);
  }
}

function joined(head: Uint8Array, sections: Iterable<[number, Uint8Array]>, changed: (id: number, content: Uint8Array) => Uint8Array): Uint8Array {
  return Buffer.concat([head, ...[...sections].flatMap(([id, content]) => [Uint8Array.of(id), ...afterLength([changed(id, content)])])]);
}

function extended(list: Uint8Array, items: Uint8Array[]): Uint8Array {
  const reader = new Reader(list);
  return Buffer.concat([Uint8Array.from(toLeb(reader.number() + items.length)), reader.rest(), ...items]);
}
