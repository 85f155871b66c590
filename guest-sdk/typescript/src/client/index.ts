// Calls a host from a browser or from Node.js. docs/build/clients.md shows how.

export { Code, ConnectError } from "@connectrpc/connect";
export { type CallOptions, Client, type ClientOptions, createClient, detailsOf, type WatchOptions } from "./client.js";
export type { ConnectOptions, EntityConnection } from "./entity-connection.js";
export { atPath } from "./handler-path.js";
export type { TokenSource } from "./tokens.js";
