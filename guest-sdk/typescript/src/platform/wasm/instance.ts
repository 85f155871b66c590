// `WebAssembly.Instance`. The code of a file is in the engine's module, and all state of an instance is in these objects.

import { engine } from "../../guest/engine.js";
import type { Context, Export, Import, Limits, Linked, Operation } from "./linked.js";
import { LinkError, linkedOf, type Module, RuntimeError } from "./module.js";
import { Global, globalIn, growMemory, growTable, INNER, Memory, PAGE_BYTES, Table } from "./objects.js";

export type Imports = Record<string, Record<string, unknown> | undefined>;
type Callable = (...values: unknown[]) => unknown;

export class Instance {
  readonly #exports: Readonly<Record<string, unknown>>;

  constructor(module: Module, imports?: Imports) {
    this.#exports = new Parts(...linkedOf(module)).instantiate(imports);
  }

  /** On the prototype, since packages such as asyncify-wasm override it. */
  get exports(): Readonly<Record<string, unknown>> {
    return this.#exports;
  }
}

/** Several results of an import may come in any iterable. */
function withResults(call: Callable, signature: string): Callable {
  const count = signature.length - signature.indexOf(":") - 1;
  if (count < 2) return call;
  return (...values) => {
    const results = [...(call(...values) as Iterable<unknown>)];
    if (results.length !== count) throw new TypeError(`an import has to return ${count} results, but has returned ${results.length}`);
    return results;
  };
}

function fits(size: number, maximum: number | undefined, wanted: Limits): boolean {
  return size >= wanted.initial && (maximum ?? Infinity) <= (wanted.maximum ?? Infinity);
}

class Parts {
  private memory: Memory | undefined;
  private readonly tables: Table[] = [];
  private readonly globals: Global[] = [];
  /** By slot. */
  private readonly functions = new Map<number, Callable>();
  private readonly dropped = new Set<number>();
  private readonly context: Context;

  constructor(
    private readonly name: string,
    private readonly linked: Linked,
  ) {
    this.context = { globals: linked.state.slice().buffer, memory: { buffer: new ArrayBuffer(0) }, imports: [], signatures: linked.signatures };
  }

  instantiate(imports: Imports | undefined): Readonly<Record<string, unknown>> {
    const { linked, context } = this;
    for (const wanted of linked.imports) {
      const from = imports?.[wanted.module];
      const fault = this.take(wanted, from?.[wanted.name]);
      if (fault) throw new (from ? LinkError : TypeError)(`${this.name} imports ${wanted.module}.${wanted.name}, which has to be ${fault} in the second argument`);
    }
    if (linked.memory) context.memory = (this.memory ??= new Memory(linked.memory))[INNER];
    linked.tables.forEach(({ firstSlot, ...limits }, index) => {
      const table = (this.tables[index] ??= new Table({ ...limits, element: firstSlot === null ? "externref" : "anyfunc" }, null));
      if (firstSlot !== null) table[INNER].functionAt = (position) => (position < limits.initial ? this.functionIn(firstSlot + position) : null);
    });
    context.imports.push(...linked.operations.map((operation) => this.operation(operation)));
    linked.addresses.forEach((address, index) => address === null || this.initialise(this.segment(index), address));
    if (linked.start !== undefined) this.functionIn(linked.start)!();
    const exports = Object.create(null) as Record<string, unknown>;
    for (const item of linked.exports) exports[item.name] = this.exported(item);
    return Object.freeze(exports);
  }

  /** Says what is wanted, if the value is something else. */
  private take({ kind, index }: Import, value: unknown): string | undefined {
    if (kind === "function") {
      if (typeof value !== "function") return "a function";
      const { imports, signatures } = this.context;
      imports.push(withResults(value as Callable, signatures[imports.length]!));
    } else if (kind === "memory") {
      const wanted = this.linked.memory!;
      if (!(value instanceof Memory && fits(value.buffer.byteLength / PAGE_BYTES, value[INNER].maximum, wanted))) return `a WebAssembly.Memory within ${JSON.stringify(wanted)}`;
      this.memory = value;
    } else if (kind === "table") {
      const { firstSlot, ...wanted } = this.linked.tables[index]!;
      const isFree = value instanceof Table && value[INNER].hasFunctions === (firstSlot !== null) && !value[INNER].functionAt;
      if (!(isFree && fits(value.length, value[INNER].maximum, wanted))) return `a WebAssembly.Table within ${JSON.stringify(wanted)}, without functions of another instance,`;
      this.tables[index] = value;
    } else {
      const { type, isMutable } = this.linked.globals[index]!;
      if (value instanceof Global && value[INNER].type === type && value[INNER].isMutable === isMutable) return void (this.globals[index] = value);
      const plain = type === "l" ? "bigint" : "number";
      if (isMutable || type === "v") return "a mutable WebAssembly.Global of its type";
      if (type !== "e" && typeof value !== plain) return `a ${plain}`;
      (this.globals[index] = globalIn(type, false))[INNER].cell![0] = value;
    }
    return undefined;
  }

  private exported({ kind, index }: Export): unknown {
    if (kind === "function") return this.functionIn(index);
    if (kind === "global") return this.global(index);
    return kind === "table" ? this.tables[index] : this.memory;
  }

  private functionIn(slot: number): Callable | null {
    const { linked, context, functions, name } = this;
    const type = linked.callable[slot - linked.firstSlot];
    if (typeof type !== "number") return null;
    if (!functions.has(slot)) {
      const [[entry, signature] = [], { callWasm }] = [linked.entries[type], engine];
      const refuse = (): never => {
        throw new TypeError(`JavaScript cannot call this function of ${name}, which has a vector or too many values; pass them through the memory`);
      };
      const call: Callable = signature ? (...values) => callWasm(context, entry!, slot, signature, values) : refuse;
      functions.set(slot, Object.defineProperty(call, "length", { value: signature?.indexOf(":") ?? 0 }));
    }
    return functions.get(slot)!;
  }

  private global(index: number): Global {
    if (!this.globals[index]) {
      const { type, isMutable, offset } = this.linked.globals[index]!;
      const global = (this.globals[index] = globalIn(type, isMutable, this.context.globals, offset ?? 0));
      if (type === "e") global[INNER].cell![0] = null;
    }
    return this.globals[index];
  }

  private segment(index: number): Uint8Array {
    const { data, ends } = this.linked;
    return data.subarray(ends[index - 1] ?? 0, ends[index]);
  }

  private initialise(bytes: Uint8Array, address: number): void {
    const { buffer } = this.context.memory;
    new Uint8Array(buffer).set(bytes, this.within(address, bytes.length, buffer.byteLength));
  }

  /** The code passes numbers with a sign. */
  private within(begin: number, count: number, length: number): number {
    if ((begin >>> 0) + (count >>> 0) > length) throw new RuntimeError(`${this.name}: an access is out of bounds`);
    return begin;
  }

  private operation([name, index, source]: Operation): (...values: never[]) => unknown {
    const table = this.tables[index]!;
    const elements = table?.[INNER].elements;
    switch (name) {
      case "memory.grow":
        return (pages: number) => growMemory(this.memory!, pages >>> 0);
      case "memory.init":
        return (address: number, begin: number, count: number) => {
          const bytes = this.dropped.has(index) || this.linked.addresses[index] !== null ? new Uint8Array() : this.segment(index);
          this.initialise(bytes.subarray(this.within(begin, count, bytes.length), begin + count), address);
        };
      case "data.drop":
        return () => this.dropped.add(index);
      case "global.get":
        return () => this.global(index).value;
      case "global.set":
        return (value: unknown) => (this.global(index).value = value);
      case "table.get":
        return (at: number) => elements[this.within(at, 1, elements.length)];
      case "table.set":
        return (at: number, value: unknown) => (elements[this.within(at, 1, elements.length)] = value);
      case "table.size":
        return () => elements.length;
      case "table.grow":
        return (value: unknown, more: number) => growTable(table, more >>> 0, value);
      case "table.fill":
        return (at: number, value: unknown, count: number) => elements.fill(value, this.within(at, count, elements.length), at + count);
      case "table.copy":
        return (at: number, begin: number, count: number) => {
          const from = this.tables[source!]![INNER].elements;
          this.within(at, count, elements.length);
          from.slice(this.within(begin, count, from.length), begin + count).forEach((value, step) => (elements[at + step] = value));
        };
    }
  }
}
