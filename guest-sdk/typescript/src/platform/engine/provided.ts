// Where QuickJS would silently give other results than V8 for ordinary code.

import type { Provided } from "../provided.js";

export const PROVIDED: readonly Provided[] = [
  { module: "engine/date.js", words: ["Date"] },
  { module: "engine/last-match.js", members: [..."123456789"].map((group) => `$${group}`).concat("lastMatch", "lastParen", "leftContext", "rightContext") },
  { module: "engine/stack.js", members: ["stack"] },
  { module: "engine/call-sites.js", members: ["prepareStackTrace"] },
];
