export * from "./clone.js";
export * from "./encoding.js";
export * from "./events.js";
export * from "./messages.js";
export * from "./streams.js";
export * from "./url.js";
