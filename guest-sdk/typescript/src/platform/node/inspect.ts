// Node's own code for `inspect` and `format`. It is large; a file of its own lets the bundler leave it out.

import { removeAtomics } from "./atomics.js";
import extracted from "node-inspect-extracted";

removeAtomics();

type Util = typeof import("node:util");

export const { inspect, format, formatWithOptions, stripVTControlCharacters } = extracted as unknown as Util;
