// Write stateful functions for Stead in TypeScript or JavaScript. docs/languages/typescript.md shows how.

import "./console.js";

export { Call, Metadata } from "./call.js";
export type { Connections } from "./connections.js";
export { ActionContext, Context, ReplicatedContext, type Schedule, ValueContext } from "./context.js";
export { Deleted, Deleted_Reason } from "./deleted.js";
export {
  action,
  type ActionHandlers,
  type EntitySettings,
  eventSourced,
  type Handlers,
  type Registered,
  replicated,
  type Settings,
  value,
  view,
  workflow,
} from "./functions.js";
export type { FetchOptions, FetchResponse } from "./http.js";
export type { ConnectionReply } from "./instance/connection.js";
export type { EventSourced } from "./instance/event-sourced.js";
export { older, type Older } from "./older.js";
export { Any, dateOf, Duration, pack, Timestamp, timestampOf, unpack } from "./protobuf/google.js";
export type { Events, Init, MessageType, Method, Service } from "./protobuf/types.js";
export { Code, Rejection } from "./rejection.js";
export type { ActionReply, Forward, Reply } from "./reply.js";
export type { Claims } from "./user-call.js";
export { type Progress, type StepOptions, type Workflow, WorkflowContext } from "./workflow/ctx.js";
export { State, Status } from "./workflow/messages.js";
