// Builds whenever `stead dev` asks for it. The other side is `host/cli/src/build/script.rs`.

import { createInterface } from "node:readline";
import { Failure, ToolLost } from "./failure.js";

/** Builds after each line of input, and returns when the input ends. */
export async function buildOnRequest(build: () => Promise<void>): Promise<void> {
  for await (const request of createInterface({ input: process.stdin })) {
    // An older host sends an empty line, and waits for the exit status.
    if (request !== "stay") return build().finally(() => process.stdin.destroy());
    let response = "stead: built";
    try {
      await build();
    } catch (error) {
      if (!(error instanceof Failure) || error instanceof ToolLost) throw error;
      await new Promise((resolve) => process.stderr.write(`${error.message}\n`, resolve));
      response = "stead: failed";
    }
    process.stdout.write(`\n${response}\n`);
  }
}
