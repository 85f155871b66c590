// `node:timers`

import promises from "./timers-promises.js";

export { promises };
export const setTimeout = /* @__PURE__ */ (() => globalThis.setTimeout)();
export const clearTimeout = /* @__PURE__ */ (() => globalThis.clearTimeout)();
export const setInterval = /* @__PURE__ */ (() => globalThis.setInterval)();
export const clearInterval = /* @__PURE__ */ (() => globalThis.clearInterval)();
export const setImmediate = /* @__PURE__ */ (() => globalThis.setImmediate)();
export const clearImmediate = /* @__PURE__ */ (() => globalThis.clearImmediate)();

export default { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate, promises };
