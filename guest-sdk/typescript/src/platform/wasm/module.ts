// `WebAssembly.Module`, and the errors.

import { built } from "../../guest/engine.js";
import type { Linked } from "./linked.js";

export class CompileError extends Error {}
export class LinkError extends Error {}
export class RuntimeError extends Error {}
for (const [name, { prototype }] of Object.entries({ CompileError, LinkError, RuntimeError })) {
  Object.defineProperty(prototype, "name", { value: name, writable: true, configurable: true });
}

const NAMES = new WeakMap<object, string>();

export function refuseBytes(): never {
  throw new CompileError('a function cannot compile WebAssembly; write `import module from "./FILE.wasm"`, and pass that module in place of the bytes. If a package does this, it may need `"stead": { "conditions": ["workerd"] }` in package.json');
}

export class Module {
  constructor() {
    refuseBytes();
  }

  static imports(module: Module) {
    return linkedOf(module)[1].imports.map(({ module, name, kind }) => ({ module, name, kind }));
  }

  static exports(module: Module) {
    return linkedOf(module)[1].exports.map(({ name, kind }) => ({ name, kind }));
  }
}

/** The default export of a .wasm file. */
export function moduleOf(name: string): Module {
  const module = Object.create(Module.prototype) as Module;
  NAMES.set(module, name);
  return module;
}

export function linkedOf(module: Module): [name: string, Linked] {
  const name = NAMES.get(module);
  if (name === undefined) throw new TypeError('the first argument has to be a WebAssembly.Module, as `import module from "./FILE.wasm"` gives it');
  return [name, built.wasm![name]!];
}
