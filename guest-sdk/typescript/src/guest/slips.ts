// Prints slips for a strict host, which shows each of them once.

import { knowLiterals, type WrittenLiteral } from "../slips/dropped.js";
import { watchSlips } from "../slips/watch.js";
import { built, engine } from "./engine.js";
import { framesOf } from "./stack.js";

/** As in `host/wasm/src/slips.rs`. */
const MARK = "stead-slip: ";

export function printSlips(): void {
  // A loop must not push other output out of the host's buffer. A later call prints the slip again, because the host
  // discards what a replay prints.
  const printed = new Set<string>();
  let printedInCall = 0;
  const report = (text: string): void => {
    if (engine.callNumber() !== printedInCall) printed.clear();
    printedInCall = engine.callNumber();
    if (printed.has(text)) return;
    printed.add(text);
    engine.print(`${MARK}${text.replaceAll("\n", " ")}${placeInSource()}\n`);
  };
  knowLiterals(JSON.parse(built.literals) as WrittenLiteral[]);
  watchSlips(report);
  watchPromises(report);
}

/** Empty if the user's code has returned already, as it has when its response is encoded. */
function placeInSource(): string {
  const [frame] = framesOf(String(new Error().stack), built.positions);
  return frame ? frame.slice(frame.lastIndexOf(" (")) : "";
}

function describePromiseInJson(key: string): string {
  if (/^\d+$/.test(key)) return "the promises in a list become {} in JSON: write `await Promise.all(..)` around it";
  return `a promise${key && ` in the property ${key}`} becomes {} in JSON: write \`await\` before it`;
}

/** Both methods give what the language would. */
function watchPromises(report: (text: string) => void): void {
  const methods = {
    toJSON(this: object, key: unknown): object {
      report(describePromiseInJson(String(key ?? "")));
      return this;
    },
    toString(this: object): string {
      report('a promise becomes the text "[object Promise]": write `await` before it');
      return Object.prototype.toString.call(this);
    },
  };
  for (const [name, value] of Object.entries(methods)) {
    if (Object.hasOwn(Promise.prototype, name)) continue;
    Reflect.defineProperty(Promise.prototype, name, { value, writable: true, configurable: true });
  }
}
