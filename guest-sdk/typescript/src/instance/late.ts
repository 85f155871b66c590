// Callbacks of promises that an entity or a view has left behind. They run after the handler, as in Node, when its outcome is decided.

import type { Command } from "../contract.js";
import { type Picture, picture } from "../picture.js";

const ADVICE = "entities and views are synchronous; await things in an action or a workflow";

/** The first refusal of the running callbacks. They may catch it. */
let refusal: Error | undefined;

/** For a method of a context whose handler has returned. */
export function refuseLate(method: string): never {
  const error = new TypeError(`call ctx.${method}(..) before the handler returns, not in a \`.then(..)\` or after an \`await\`: ${ADVICE}`);
  refusal ??= error;
  throw error;
}

/** Throws if a callback fails, or does what would be lost. `runJobs` gives the reasons of the rejections that nobody handles. */
export function runLate(command: Command, state: object | undefined, runJobs: () => unknown[]): void {
  const before = state && picture(state);
  refusal = undefined;
  command.hasEnded = true;
  let reasons: unknown[];
  try {
    reasons = runJobs();
  } finally {
    command.hasEnded = false;
  }
  if (refusal) throw refusal;
  if (reasons.length > 0) throw new Error(`a promise that nobody awaits was rejected: ${ADVICE}`, { cause: reasons[0] });
  const field = before && changed(before, picture(state));
  if (field !== undefined) throw new Error(`${field} was changed in a \`.then(..)\` or after an \`await\`, which a replay would not repeat: ${ADVICE}`);
}

function changed(before: Picture, after: Picture): string | undefined {
  return [...before.keys(), ...after.keys()].find((path) => before.get(path) !== after.get(path));
}
