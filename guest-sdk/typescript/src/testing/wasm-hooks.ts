// Hooks of Node's loader, with which the import of a .wasm file gives a `WebAssembly.Module`, as in a function.

import type { LoadHook } from "node:module";

export const load: LoadHook = (url, context, next) => {
  if (!/^file:.*\.wasm(\?module)?$/.test(url)) return next(url, context);
  const source = `import { readFileSync } from "node:fs"; export default new WebAssembly.Module(readFileSync(new URL(${JSON.stringify(url)})));`;
  return { format: "module", source, shortCircuit: true };
};
