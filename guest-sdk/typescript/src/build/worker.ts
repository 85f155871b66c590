// The thread of `loading.ts`.

import { writeSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { parentPort } from "node:worker_threads";
import { evaluate } from "./engine.js";
import { Failure } from "./failure.js";
import type { Asked, Done } from "./loading.js";

// V8 would optimise QuickJS at once, which takes longer than most scripts run.
setFlagsFromString("--wasm-tiering-budget=1000000000");

const answer = (done: Done) => parentPort!.postMessage(done);

parentPort!.on("message", ({ task, isRehearsal }: Asked) => {
  try {
    const { component, printed } = evaluate(...task);
    if (!isRehearsal) writeSync(2, printed);
    answer({ component });
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    answer({ failure: error.message });
  }
});
