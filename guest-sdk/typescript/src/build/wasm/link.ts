// Links imported .wasm files into the engine's module.
//
// QuickJS can give JavaScript a view only of its own memory. So a file does not stay a module with a memory of its own: its functions
// are rewritten to work on an ArrayBuffer. All state of an instance is then in the engine's heap, where the snapshot keeps it and the
// memory limit counts it, and there may be any number of instances.

import type { Linked, Operation, ValueType } from "../../platform/wasm/linked.js";
import { Reader } from "../binary.js";
import { modules, withModule } from "../component.js";
import { Failure } from "../failure.js";
import { Appendix } from "./appendix.js";
import { canCross, CROSSING, entryBody, importBody, signatureOf } from "./crossing.js";
import type { FunctionType, WasmFile } from "./file.js";
import { FUNCTION_BYTES_MAX, inMib, MODULE_BYTES_MAX, SLOTS_MAX, VALUES_MAX } from "./limits.js";
import { type Placement, translate } from "./translate.js";

/** Enough for a vector. */
const GLOBAL_BYTES = 16;

/** The engine's component with the files, and the source of `Built.wasm`. */
export function linkWasm(engine: Uint8Array, files: readonly WasmFile[]): { engine: Uint8Array; source: string } {
  const place = modules(engine)[0]!;
  const appendix = new Appendix(engine.subarray(place.begin, place.end));
  const sources = files.map((file) => `${JSON.stringify(file.name)}: ${sourceOf(linkFile(appendix, file))}`);
  const module = appendix.module();
  if (module.length > MODULE_BYTES_MAX) {
    const names = files.map(({ name }) => name).join(" and ");
    throw new Failure(`with ${names}, the module has ${inMib(module.length)} of code, and the limit is ${inMib(MODULE_BYTES_MAX)}; compile for size, or import fewer files`);
  }
  return { engine: withModule(engine, place, [module]), source: `{${sources.join()}}` };
}

function sourceOf({ data, state, ...rest }: Linked): string {
  const bytes = (bytes: Uint8Array) => `Uint8Array.fromBase64("${Buffer.from(bytes).toString("base64")}")`;
  return `{ data: ${bytes(data)}, state: ${bytes(state)}, ...${JSON.stringify(rest)} }`;
}

function linkFile(appendix: Appendix, file: WasmFile): Linked {
  const typeOf = (index: number): FunctionType => file.types[file.functions[index]!]!;
  const [firstFunction, firstSlot] = [appendix.reserve(file.functions.length), appendix.nextSlot];

  /** What JavaScript can call. */
  const callable: Linked["callable"] = [];
  const addSlots = (count: number, functions: [number, number][], isVisible: boolean): number => {
    const first = appendix.addSlots(count, functions.map(([position, index]) => [position, firstFunction + index]));
    if (appendix.nextSlot > SLOTS_MAX) throw tooManySlots(file);
    if (isVisible) for (const [position, index] of functions) callable[first + position - firstSlot] = file.functions[index]!;
    return first;
  };
  const isVisible = (table: number) => [...file.imports, ...file.exports].some(({ kind, index }) => kind === "table" && index === table);
  const tables = file.tables.map(({ initial, elements }, table) => elements && addSlots(initial, [...elements], isVisible(table)));
  const called = [...new Set([...file.exports.flatMap(({ kind, index }) => (kind === "function" ? [index] : [])), ...(file.start === undefined ? [] : [file.start])])];
  const firstCalled = addSlots(called.length, [...called.entries()], true);
  const slots = new Map(called.map((index, at) => [index, firstCalled + at]));

  const entries: Linked["entries"] = {};
  for (const index of new Set(callable.flat())) {
    const type = file.types[index!]!;
    if (!canCross(type)) continue;
    const entry = appendix.define(appendix.reserve(1), `${file.name}: call from JavaScript`, CROSSING, entryBody(appendix, type));
    entries[index!] = [appendix.addSlots(1, [[0, entry]]), signatureOf(type)];
  }
  if (appendix.nextSlot > SLOTS_MAX) throw tooManySlots(file);

  const signatures: string[] = [];
  const defineImport = (index: number, name: string, type: FunctionType): number => {
    if (!canCross(type)) throw new Failure(`${file.name} imports ${name}, but JavaScript can take no vector, and at most ${VALUES_MAX} values; pass them through the memory`);
    return appendix.define(index, `${file.name}: ${name}`, type, importBody(appendix, type, signatures.push(signatureOf(type)) - 1));
  };
  for (const { module, name, kind, index } of file.imports) if (kind === "function") defineImport(firstFunction + index, `${module}.${name}`, typeOf(index));

  const operations = new Map<string, [Operation, number]>();
  const globals = file.globals.map(({ type, constant }, index) => (constant && type !== "e" ? index * GLOBAL_BYTES : undefined));
  const placement: Placement = {
    ...{ file, appendix, firstFunction, tables, globals },
    operation(signature, ...operation) {
      const name = operation.join(" ");
      if (!operations.has(name)) {
        const [parameters, results] = signature.split(":").map((letters) => [...letters] as ValueType[]);
        operations.set(name, [operation, defineImport(appendix.reserve(1), name, { parameters: parameters!, results: results! })]);
      }
      return operations.get(name)![1];
    },
  };
  defineFunctions(placement);

  let end = 0;
  return {
    imports: file.imports,
    exports: file.exports.map((item) => (item.kind === "function" ? { ...item, index: slots.get(item.index)! } : item)),
    ...(file.start !== undefined && { start: slots.get(file.start)! }),
    ...(file.memory && { memory: file.memory }),
    tables: file.tables.map(({ initial, maximum }, index) => ({ initial, maximum, firstSlot: tables[index] ?? null })),
    globals: file.globals.map(({ type, isMutable }, index) => ({ type, isMutable, offset: globals[index] ?? null })),
    state: stateOf(placement),
    data: Buffer.concat(file.data.map(({ bytes }) => bytes)),
    addresses: file.data.map(({ address }) => address ?? null),
    ends: file.data.map(({ bytes }) => (end += bytes.length)),
    operations: Array.from(operations.values(), ([operation]) => operation),
    ...{ signatures, firstSlot, callable, entries },
  };
}

function tooManySlots({ name }: WasmFile): Failure {
  return new Failure(`with ${name}, the module has more than ${SLOTS_MAX} functions that are exported or called through pointers; compile with LTO, or import fewer files`);
}

function defineFunctions(placement: Placement): void {
  const { file, appendix, firstFunction } = placement;
  const exported = new Map(file.exports.flatMap(({ kind, index, name }) => (kind === "function" ? [[index, name]] : [])));
  file.bodies.forEach((original, at) => {
    const index = file.functions.length - file.bodies.length + at;
    const [type, name] = [file.types[file.functions[index]!]!, file.functionNames.get(index) ?? exported.get(index) ?? `function ${index}`];
    const body = translate(placement, type, original);
    if (body.length > FUNCTION_BYTES_MAX) {
      throw new Failure(`${file.name}: ${name} has ${inMib(body.length)} of code once it is linked, and the limit is ${inMib(FUNCTION_BYTES_MAX)}; compile for size, so that less is inlined`);
    }
    appendix.define(firstFunction + index, `${file.name}: ${name}`, type, body);
  });
}

/** The first values of the globals. */
function stateOf({ file, globals }: Placement): Uint8Array {
  const state = Buffer.alloc(globals.length * GLOBAL_BYTES);
  file.globals.forEach(({ type, constant }, index) => {
    const offset = globals[index];
    if (offset === undefined) return;
    if (type === "i" || type === "l") state.writeBigInt64LE(new Reader(constant!, 1).signed(), offset);
    else state.set(constant!.subarray(type === "v" ? -16 : 1), offset);
  });
  return state;
}
