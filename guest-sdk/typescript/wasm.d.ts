/** `import module from "./sum.wasm"` gives what `new WebAssembly.Instance(module, imports)` takes. */
declare module "*.wasm" {
  const module: WebAssembly.Module;
  export default module;
}

/** The same, also where a `.wasm.d.ts` beside the file says something else. */
declare module "*.wasm?module" {
  const module: WebAssembly.Module;
  export default module;
}
