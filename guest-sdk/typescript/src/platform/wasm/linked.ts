// What the build says of a .wasm file that it has linked: see `build/wasm/link.ts`.

/** i32, i64, f32, f64, v128 and externref. */
export type ValueType = "i" | "l" | "f" | "d" | "v" | "e";

export interface Limits {
  initial: number;
  maximum?: number | undefined;
}

export interface Export {
  name: string;
  kind: "function" | "table" | "memory" | "global";
  index: number;
}

export interface Import extends Export {
  module: string;
}

/** An instruction that JavaScript carries out, with its indexes. */
export type Operation = [
  name: `memory.${"grow" | "init"}` | "data.drop" | `global.${"get" | "set"}` | `table.${"get" | "set" | "size" | "grow" | "fill" | "copy"}`,
  index: number,
  source?: number,
];

/** A slot is a position in the engine's table of functions. */
export interface Linked {
  imports: Import[];
  /** The index of a function is its slot. */
  exports: Export[];
  start?: number;
  memory?: Limits;
  /** Only a table of functions has slots. */
  tables: (Limits & { firstSlot: number | null })[];
  /** The offset is in `state`. A global that is imported, or a reference, has none. */
  globals: { type: ValueType; isMutable: boolean; offset: number | null }[];
  state: Uint8Array;
  /** All segments, with the address of each active one, and where each ends. */
  data: Uint8Array;
  addresses: (number | null)[];
  ends: number[];
  /** The code calls them as if they were further imports. */
  operations: Operation[];
  /** Of the imported functions, and then of the operations. */
  signatures: string[];
  firstSlot: number;
  /** From that slot on: the types of the functions that JavaScript can reach. */
  callable: (number | null)[];
  /** By type, unless JavaScript cannot pass its values. */
  entries: Record<number, [slot: number, signature: string]>;
}

/** What the engine reads of an instance. */
export interface Context {
  globals: ArrayBuffer;
  memory: { buffer: ArrayBuffer };
  imports: unknown[];
  signatures: string[];
}
