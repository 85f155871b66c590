// Errors that no caller can catch, such as those of listeners.

import { required } from "./idl.js";

export function reportError(error: unknown): void {
  required(arguments.length, 1, "reportError");
  console.error("Uncaught", error);
}
