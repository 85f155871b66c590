// In V8 a stack begins with the name and the message of its error, so code logs only `error.stack`. In QuickJS it has only the frames.

import { built } from "../../guest/engine.js";
import { withPlaces } from "../../guest/stack.js";

function withHead(error: object, stack: unknown): unknown {
  if (typeof stack !== "string" || !(stack === "" || stack.startsWith("    at "))) return stack;
  return `${Error.prototype.toString.call(error)}\n${withPlaces(stack, built.positions)}`.trimEnd();
}

const { get } = Object.getOwnPropertyDescriptor(Error.prototype, "stack")!;
Object.defineProperty(Error.prototype, "stack", {
  get(this: object): unknown {
    return withHead(this, get!.call(this));
  },
});

const capture = Error.captureStackTrace;
Error.captureStackTrace = function captureStackTrace(error, above) {
  capture(error, above ?? captureStackTrace);
  Reflect.defineProperty(error, "stack", { value: withHead(error, Reflect.get(error, "stack")) });
};
