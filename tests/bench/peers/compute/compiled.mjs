// The workloads in Stead, with the dot products in an imported .wasm file.

import { action } from "@stead/sdk";
import module from "./dots.wasm";
import { Work } from "./gen/app.js";
import { Worker } from "./stead.mjs";
import { documents, query } from "./work.mjs";

const dots = new WebAssembly.Instance(module).exports;
const vectors = dots.vectors();
new Float64Array(dots.memory.buffer, vectors).set([query, ...documents].flat());

class CompiledWorker extends Worker {
  similarity() {
    return { value: Math.round(dots.best_score(vectors) * 1e6) };
  }
}

export default action(CompiledWorker, { service: Work });
