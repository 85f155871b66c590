// `node --import @stead/sdk/testing/wasm` lets tests import .wasm files.

import { register } from "node:module";

register("./wasm-hooks.js", import.meta.url);
