import type { Provided } from "../provided.js";

export const PROVIDED: readonly Provided[] = [
  { module: "node/buffer-class.js", globals: ["Buffer"] },
  { module: "node/process.js", globals: ["process"] },
  { module: "node/global.js", globals: ["global"] },
];
