// Makes a component of a script, without compiling anything.
//
// dist/engine.wasm is a component in which QuickJS waits for a script. Here its module runs in Node and evaluates the script.
// The component that is written differs from engine.wasm only in the contents of its memory, and in the libraries and .wasm files
// that it uses. So all components of one version of the SDK have the same code of the engine, which a host has to compile only once.

import { readFileSync } from "node:fs";
import type { Positions } from "../guest/stack.js";
import { framesOf } from "../guest/stack.js";
import { type Module, modules, withMemory, withModule, withSection } from "./component.js";
import { Failure } from "./failure.js";
import { readLibrary } from "./library.js";

const CONTRACT = "0.1.0";
/** The stack is at the beginning of the memory. */
const STACK_BYTES = 512 * 1024;
const PAGE_BYTES = 64 * 1024;
/** Their modules follow that of the engine, in the order of engine/build.rs. */
const LIBRARIES = ["text", "crypto", "intl", "zones", "collator"].map((name) => `stead:library/${name}`);

export const readEngine = (): Uint8Array => readFileSync(new URL("../engine.wasm", import.meta.url));

export function evaluate(script: string, positions: Positions, unused: readonly string[], sdk: string, engine = readEngine(), template?: string): { component: Uint8Array; printed: string } {
  const component = withLibraries(engine, [script, template ?? ""]);
  const linked = link(component);
  const { exports, memory, heapBase, printed, put } = linked;
  let isLoaded: unknown;
  try {
    if (template !== undefined) prepare(linked, engine, template);
    isLoaded = exports["load"]!(...put(new TextEncoder().encode(script)));
  } catch (error) {
    throw new Failure(`${printed.join("")}the code crashes when it is loaded: ${String(error)}${importedFrames(error)}`);
  }
  if (!isLoaded) {
    const [message, stack] = printed.splice(-2);
    throw new Failure(`${printed.join("")}the code throws when it is loaded: ${message}${framesOf(stack!, positions).join("")}`);
  }
  const contents = new Uint8Array(memory.buffer).fill(0, 0, STACK_BYTES);
  clearFree(contents, heapBase);
  const interfaces = unused.map((name) => `stead:function/${name}@${CONTRACT}`);
  const named = withSection(withSection(component, "stead:unused", interfaces.join(" ")), "stead:sdk", sdk);
  const noted = withSection(named, "stead:properties", "state-checks guard-regions event-times");
  return { component: withMemory(noted, modules(noted)[0]!, contents), printed: printed.join("") };
}

/** The memory of an engine that has compiled the last template, and has run none of it. */
let prepared: { engine: Uint8Array; template: string; memory: Uint8Array } | undefined;

function prepare({ exports, memory, put }: Linked, engine: Uint8Array, template: string): void {
  if (prepared?.template === template && Buffer.compare(prepared.engine, engine) === 0) {
    memory.grow((prepared.memory.length - memory.buffer.byteLength) / PAGE_BYTES);
    new Uint8Array(memory.buffer).set(prepared.memory);
    return;
  }
  if (!exports["prepare"]!(...put(new TextEncoder().encode(template)))) throw new Error("QuickJS cannot compile a package; `stead build` says why");
  prepared = { engine, template, memory: new Uint8Array(memory.buffer).slice() };
}

/** Those of a trap that are in .wasm files, whose functions `wasm/link.ts` has named. */
function importedFrames(error: unknown): string {
  return Array.from(String((error as Error).stack).matchAll(/\n +at .*\.wasm: .*(?= \(wasm:)/g), ([frame]) => frame).join("");
}

/** Puts the libraries that a script names in their places. */
function withLibraries(component: Uint8Array, scripts: string[]): Uint8Array {
  for (const library of LIBRARIES.filter((library) => scripts.some((script) => script.includes(library)))) {
    component = withModule(component, placeOf(component, library), [readLibrary(library.split("/")[1]!)]);
  }
  return component;
}

function placeOf(component: Uint8Array, library: string): Module {
  return modules(component)[LIBRARIES.indexOf(library) + 1]!;
}

/** A component whose module runs in this process. Of the host's functions it has only those that print, and those that it is given. */
export interface Linked {
  /** The functions of the contract, with values as the component model lowers them. */
  exports: Record<string, (...values: (number | bigint)[]) => unknown>;
  memory: WebAssembly.Memory;
  heapBase: number;
  printed: string[];
  /** Puts bytes into the memory; returns where they are, and how many. */
  put(bytes: Uint8Array): [number, number];
}

/** The last ones, with the machine code that V8 has made for them so far. */
const COMPILED: [bytes: Buffer, module: WebAssembly.Module][] = [];

function compiled(bytes: Uint8Array): WebAssembly.Module {
  let found = COMPILED.find(([known]) => known.equals(bytes));
  if (!found) {
    const copy = Buffer.from(bytes);
    COMPILED.unshift((found = [copy, new WebAssembly.Module(copy)]));
    COMPILED.splice(LIBRARIES.length + 1);
  }
  return found[1];
}

export function link(component: Uint8Array, given: Record<string, (...values: never[]) => unknown> = {}): Linked {
  const compile = ({ begin, end }: Module) => compiled(component.subarray(begin, end));
  const module = compile(modules(component)[0]!);
  const printed: string[] = [];
  const imports: WebAssembly.Imports = {};
  for (const { module: from, name } of WebAssembly.Module.imports(module)) {
    if (LIBRARIES.includes(from)) {
      imports[from] ??= new WebAssembly.Instance(compile(placeOf(component, from))).exports;
      continue;
    }
    (imports[from] ??= {})[name] = given[name] ?? ((at: number, length: number) => {
      if (name === "[resource-new]instance") return at;
      if (!name.startsWith("print")) throw new Error(`code cannot call ${from} ${name} while it is loaded`);
      return printed.push(new TextDecoder().decode(new Uint8Array(memory.buffer, at, length)));
    });
  }
  const all = new WebAssembly.Instance(module, imports).exports;
  const exports = all as Linked["exports"];
  const memory = all["memory"] as WebAssembly.Memory;
  const put = (bytes: Uint8Array): [number, number] => {
    const at = exports["cabi_realloc"]!(0, 0, 1, bytes.length) as number;
    new Uint8Array(memory.buffer).set(bytes, at);
    return [at, bytes.length];
  };
  return { exports, memory, heapBase: (all["__heap_base"] as WebAssembly.Global).value, printed, put };
}

const IN_USE = 2;
const FLAGS = 7;
/** A free chunk begins with its place in the lists of free ones. */
const LINKS_BYTES = 32;

/**
 * Fills free memory with zeros. Otherwise each instance would begin with what was left behind by the compiler of QuickJS, half a
 * megabyte. The heap is dlmalloc's, of wasi-libc: chunks one after the other, each with its size and flags in its second word.
 */
function clearFree(memory: Uint8Array, heapBase: number): void {
  const view = new DataView(memory.buffer);
  const free: [number, number][] = [];
  // The memory of a chunk, 8 bytes after its beginning, is aligned to 16.
  let at = Math.ceil((heapBase + 8) / 16) * 16 - 8;
  while (at + 8 < memory.length) {
    const head = view.getUint32(at + 4, true);
    const size = head & ~FLAGS;
    // The heap ends with a few words that are no chunk.
    if (size < 16 || at + size > memory.length) break;
    if (!(head & IN_USE)) free.push([at + LINKS_BYTES, at + size]);
    at += size;
  }
  // If the walk does not arrive at the end, the heap is another one than this code knows.
  if (memory.length - at > 256) throw new Error("the heap of QuickJS has an unknown form");
  for (const [begin, end] of free) memory.fill(0, begin, Math.max(begin, end));
}
