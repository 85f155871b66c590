// Errors that no caller can catch, such as those of listeners.

import { required } from "./idl.js";

/** Set if the global object is an EventTarget. It returns false if a listener has dealt with the error. */
export const reporting: { announce?: (error: unknown) => boolean } = {};

let isAnnouncing = false;

export function reportError(error: unknown): void {
  required(arguments.length, 1, "reportError");
  if (reporting.announce && !isAnnouncing) {
    isAnnouncing = true;
    try {
      if (!reporting.announce(error)) return;
    } finally {
      isAnnouncing = false;
    }
  }
  console.error("Uncaught", error);
}
