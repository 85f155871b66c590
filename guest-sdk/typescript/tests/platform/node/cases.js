export * from "./buffer.js";
export * from "./dates.js";
export * from "./events.js";
export * from "./interpreter.js";
export * from "./language.js";
export * from "./streams.js";
export * from "./text.js";
export * from "./util.js";
