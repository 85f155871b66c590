// Compiles the crate in engine/ to dist/engine.wasm.

import { copyFileSync } from "node:fs";
import { compile } from "./cargo.js";
import "./quickjs.js";

const [engine] = compile("engine", ["--locked"]);
copyFileSync(engine, new URL("../dist/engine.wasm", import.meta.url));
