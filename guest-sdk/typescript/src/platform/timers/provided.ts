import type { Provided } from "../provided.js";

export const PROVIDED: readonly Provided[] = [
  { module: "timers/timers.js", globals: ["setTimeout", "setInterval", "setImmediate", "clearTimeout", "clearInterval", "clearImmediate"] },
];
