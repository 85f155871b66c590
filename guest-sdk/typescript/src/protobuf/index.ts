// What generated code imports.

export { message } from "#codec";
export { service } from "./service.js";
export type { Events, Init, MessageType, Method, Service, Typed } from "./types.js";
