// `node:module`

import { missing } from "./missing.js";

/** Packages make one while they are loaded, and often never call it. */
export function createRequire(): object {
  const refuse = (name: string): never => missing(`require("${name}") of createRequire`, "use `import`, which the build can follow")();
  return Object.assign(refuse, { resolve: missing("require.resolve") });
}

export default { createRequire };
