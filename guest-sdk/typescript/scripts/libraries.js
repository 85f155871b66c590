// Compiles the crates in libraries/ to dist/libraries/. With a name, it compiles only that one, and lets cargo change Cargo.lock.

import { copyFileSync, mkdirSync } from "node:fs";
import { basename } from "node:path";
import { compile } from "./cargo.js";

const name = process.argv[2];
const to = new URL("../dist/libraries/", import.meta.url);
mkdirSync(to, { recursive: true });
for (const file of compile("libraries", name ? ["--manifest-path", `${name}/Cargo.toml`] : ["--locked"])) {
  // The crate stead-text, or text, gives text.wasm.
  copyFileSync(file, new URL(basename(file).replace(/^.*_/, ""), to));
}
