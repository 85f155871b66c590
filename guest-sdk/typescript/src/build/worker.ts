// The thread of `loading.ts`.

import { writeSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { parentPort } from "node:worker_threads";
import { evaluate } from "./engine.js";
import { Failure } from "./failure.js";
import type { Done, Task } from "./loading.js";

// V8 would optimise QuickJS at once, which takes longer than most scripts run.
setFlagsFromString("--wasm-tiering-budget=1000000000");

const answer = (done: Done, moved: ArrayBuffer[] = []) => parentPort!.postMessage(done, moved);

parentPort!.on("message", (task: Task) => {
  try {
    const { component, printed } = evaluate(...task);
    writeSync(2, printed);
    answer({ component }, [component.buffer as ArrayBuffer]);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    answer({ failure: error.message });
  }
});
