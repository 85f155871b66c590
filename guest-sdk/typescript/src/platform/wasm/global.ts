// The global `WebAssembly` of a module that imports a .wasm file.

import { type Imports, Instance } from "./instance.js";
import { CompileError, LinkError, Module, refuseBytes, RuntimeError } from "./module.js";
import { Global, Memory, Table } from "./objects.js";

const classes = { Module, Instance, Memory, Table, Global, CompileError, LinkError, RuntimeError };
for (const [name, { prototype }] of Object.entries({ Module, Instance, Memory, Table, Global })) {
  Object.defineProperty(prototype, Symbol.toStringTag, { value: `WebAssembly.${name}`, configurable: true });
}

const value = {
  ...classes,
  instantiate: async (module: Module, imports?: Imports) => (module instanceof ArrayBuffer || ArrayBuffer.isView(module) ? refuseBytes() : new Instance(module, imports)),
  compile: async () => refuseBytes(),
  // No bytes can be compiled. Code that probes for features in this way chooses its plainest file.
  validate: () => false,
};
Object.defineProperty(globalThis, "WebAssembly", { value, writable: true, configurable: true });
