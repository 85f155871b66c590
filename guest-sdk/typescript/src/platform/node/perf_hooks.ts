// `node:perf_hooks`

export const performance = /* @__PURE__ */ (() => globalThis.performance)();

export default { performance };
