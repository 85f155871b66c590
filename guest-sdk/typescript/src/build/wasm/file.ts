// Reads a .wasm file that a project imports, and refuses what cannot be linked.

import { readFileSync, statSync } from "node:fs";
import type { Export, Import, Limits, ValueType } from "../../platform/wasm/linked.js";
import { HEADER_BYTES, Reader } from "../binary.js";
import { Failure } from "../failure.js";
import { inMib, MODULE_BYTES_MAX } from "./limits.js";

export interface FunctionType {
  parameters: ValueType[];
  results: ValueType[];
}

export interface Global {
  type: ValueType;
  isMutable: boolean;
  /** The instruction that gives its first value. None if it is imported. */
  constant?: Uint8Array;
}

/** In each list, what is imported comes first. */
export interface WasmFile {
  name: string;
  types: FunctionType[];
  imports: Import[];
  exports: Export[];
  /** The index of each one's type. */
  functions: number[];
  bodies: Uint8Array[];
  /** Only a table of functions has elements. */
  tables: (Limits & { elements?: Map<number, number> })[];
  memory?: Limits;
  globals: Global[];
  /** A passive segment has no address. */
  data: { address: number | undefined; bytes: Uint8Array }[];
  start?: number;
  functionNames: Map<number, string>;
}

export const SECTION = { custom: 0, type: 1, import: 2, function: 3, table: 4, memory: 5, global: 6, export: 7, start: 8, element: 9, code: 10, data: 11, tag: 13 };
export const FUNCTION_NAMES = 1;
export const FUNCREF = 0x70;

const KINDS = ["function", "table", "memory", "global"] as const;
const VALUE_TYPES: Record<number, ValueType> = { 0x7f: "i", 0x7e: "l", 0x7d: "f", 0x7c: "d", 0x7b: "v", 0x6f: "e" };

export const FEATURES = {
  threads: "threads; compile it without atomics and shared memory",
  exceptions: "WebAssembly's exceptions; compile it without them, as with panic=abort or without -fwasm-exceptions",
  linking: "dynamic linking; link it statically",
  references: "references to functions or garbage-collected types; compile it for WebAssembly 2.0, and without a table of functions that changes",
  relaxed: "relaxed SIMD, whose results differ between processors; compile it with plain SIMD",
  memories: "64-bit addresses or several memories; compile it for wasm32",
};

const LINK_IT = "link it, with `--crate-type cdylib` in Rust, or with `-nostdlib -Wl,--no-entry,--export-all` in place of `-c` in clang";

export function refuse({ name }: { name: string }, feature: keyof typeof FEATURES): never {
  throw new Failure(`${name} cannot be imported, because it uses ${FEATURES[feature]}`);
}

export function readWasm(path: string, name: string): WasmFile {
  const { size } = statSync(path);
  if (size > MODULE_BYTES_MAX) throw new Failure(`${name} has ${inMib(size)}, and the limit is ${inMib(MODULE_BYTES_MAX)}; compile it with optimisation and without debug information`);
  const bytes = readFileSync(path);
  const fault = faultOf(bytes);
  if (fault) throw new Failure(`${name} ${fault}`);
  const file: WasmFile = { name, types: [], imports: [], exports: [], functions: [], bodies: [], tables: [], globals: [], data: [], functionNames: new Map() };
  for (const [id, content] of new Reader(bytes, HEADER_BYTES).sections()) readSection(file, id, new Reader(content));
  return file;
}

/** V8 validates the file, so that the rest of the build can trust it. */
function faultOf(bytes: Buffer<ArrayBuffer>): string | undefined {
  const head = bytes.toString("latin1", 0, 64);
  if (head === "") return "is empty; compile or download it again";
  if (head.startsWith("version https://git-lfs")) return "is a pointer of Git LFS; run `git lfs pull`";
  if (head.startsWith("\x1f\x8b")) return "is compressed with gzip; unpack it";
  if (/^(\xef\xbb\xbf)?\s*(\(\s*module|;;)/.test(head)) return "is WebAssembly as text; convert it with `wat2wasm`";
  if (head.startsWith("!<arch>")) return `is a static library; ${LINK_IT}`;
  if (!head.startsWith("\0asm")) return "is no WebAssembly: it does not begin with \\0asm; compile or download it again, as a binary file";
  if (head.startsWith("\x01\0", 6)) return "is a component, and only a core module can be imported; compile it for wasm32-unknown-unknown, or convert it with `jco transpile`";
  try {
    new WebAssembly.Module(bytes);
    return undefined;
  } catch (error) {
    const reason = (error as Error).message.replace("WebAssembly.Module(): ", "").replace(/,? \(?enable with --[\w-]+\)?/, "");
    return `is damaged, or needs more than WebAssembly 2.0 (${reason}); compile or download it again`;
  }
}

function readSection(file: WasmFile, id: number, reader: Reader): void {
  switch (id) {
    case SECTION.custom:
      return readCustom(file, reader);
    case SECTION.type:
      return void reader.list(() => {
        if (reader.byte() !== 0x60) refuse(file, "references");
        const types = () => reader.list(() => valueType(file, reader.byte()));
        file.types.push({ parameters: types(), results: types() });
      });
    case SECTION.import:
      return void reader.list(() => {
        const [module, name, kind] = [reader.text(), reader.text(), KINDS[reader.byte()] ?? refuse(file, "exceptions")];
        if (module === "env" && name === "__linear_memory") throw new Failure(`${file.name} is an object file; ${LINK_IT}`);
        file.imports.push({ module, name, kind, index: declare(file, kind, reader) });
      });
    case SECTION.function:
      return void reader.list(() => declare(file, "function", reader));
    case SECTION.table:
      return void reader.list(() => declare(file, "table", reader));
    case SECTION.memory:
      return void reader.list(() => declare(file, "memory", reader));
    case SECTION.global:
      return void reader.list(() => (file.globals[declare(file, "global", reader)]!.constant = constant(file, reader)));
    case SECTION.export:
      return void (file.exports = reader.list(() => ({ name: reader.text(), kind: KINDS[reader.byte()]!, index: reader.number() })));
    case SECTION.start:
      return void (file.start = reader.number());
    case SECTION.element:
      return void reader.list(() => readElements(file, reader));
    case SECTION.code:
      return void (file.bodies = reader.list(() => reader.sized()));
    case SECTION.data:
      return void reader.list(() => {
        const mode = reader.number();
        if (mode === 2) reader.number();
        file.data.push({ address: mode === 1 ? undefined : offset(file, reader), bytes: reader.sized() });
      });
    case SECTION.tag:
      refuse(file, "exceptions");
  }
}

export function valueType(file: WasmFile, code: number): ValueType {
  return VALUE_TYPES[code] ?? refuse(file, "references");
}

/** Reads the type of an item, and returns its index. */
function declare(file: WasmFile, kind: Import["kind"], reader: Reader): number {
  switch (kind) {
    case "function":
      return file.functions.push(reader.number()) - 1;
    case "table": {
      const code = reader.byte();
      if (code !== FUNCREF) valueType(file, code);
      return file.tables.push({ ...limits(file, reader), ...(code === FUNCREF && { elements: new Map() }) }) - 1;
    }
    case "memory":
      if (file.memory) refuse(file, "memories");
      file.memory = limits(file, reader);
      return 0;
    case "global":
      return file.globals.push({ type: valueType(file, reader.byte()), isMutable: reader.byte() === 1 }) - 1;
  }
}

function limits(file: WasmFile, reader: Reader): Limits {
  const flags = reader.byte();
  if (flags > 1) refuse(file, flags & 2 ? "threads" : "memories");
  return { initial: reader.number(), ...(flags === 1 && { maximum: reader.number() }) };
}

/** The one instruction of a constant expression. */
function constant(file: WasmFile, reader: Reader): Uint8Array {
  const [begin, code] = [reader.at, reader.byte()];
  if (code === 0x23) refuse(file, "linking");
  if (code === 0xfd) reader.number();
  const fixedBytes = { 0x43: 4, 0x44: 8, 0xfd: 16 }[code];
  if (fixedBytes) reader.take(fixedBytes);
  else reader.number();
  if (reader.byte() !== 0x0b) refuse(file, "linking");
  return reader.bytes.subarray(begin, reader.at - 1);
}

function offset(file: WasmFile, reader: Reader): number {
  return Number(BigInt.asUintN(32, new Reader(constant(file, reader), 1).signed()));
}

function readElements(file: WasmFile, reader: Reader): void {
  const flags = reader.number();
  const table = flags & 1 ? undefined : file.tables[flags & 2 ? reader.number() : 0]!;
  const first = table ? offset(file, reader) : 0;
  if (flags & 3) reader.byte();
  const functions = reader.list(() => {
    if (!(flags & 4)) return reader.number();
    const instruction = new Reader(constant(file, reader));
    return instruction.byte() === 0xd2 ? instruction.number() : undefined;
  });
  if (!table) return;
  if (first + functions.length > table.initial) throw new Failure(`${file.name} has more elements than the declared size of its table; compile it again`);
  functions.forEach((index, at) => (index === undefined ? table.elements?.delete(first + at) : table.elements!.set(first + at, index)));
}

function readCustom(file: WasmFile, reader: Reader): void {
  const name = reader.text();
  if (name.startsWith("dylink")) refuse(file, "linking");
  if (name !== "name") return;
  try {
    for (const [id, content] of reader.sections()) {
      const names = new Reader(content);
      if (id === FUNCTION_NAMES) names.list(() => file.functionNames.set(names.number(), names.text()));
    }
  } catch {
    // No validator reads them, and only backtraces miss them.
  }
}
