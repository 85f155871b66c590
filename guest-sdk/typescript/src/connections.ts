// The open connections of an entity, as its commands see them. The host holds them, so they outlive the entity's instance.

import type { Command } from "./contract.js";
import { host } from "./host.js";
import { refuseLate } from "./instance/late.js";
import type { Init, MessageType, Method } from "./protobuf/types.js";
import type { Rejection } from "./rejection.js";

/** Metadata from the host: the id of the connection whose turn this is. */
export const CONNECTION = "stead-connection";

/** The type of a generated method has these if both its request and its response are streams. */
export interface StreamsBothWays {
  readonly streamsRequest: true;
  readonly streamsResponse: true;
}

export interface ConnectionRecord {
  id: string;
  method: string;
  attachment: Uint8Array;
}

/** The interface `connections` of the contract. */
export interface HostConnections {
  listOpen(): ConnectionRecord[];
  find(id: string): ConnectionRecord | null;
  send(id: string, payload: Uint8Array): void;
  broadcast(method: string, payload: Uint8Array, except: readonly string[]): void;
  attach(id: string, attachment: Uint8Array): void;
  close(id: string, code: number, reason: string): void;
}

export function streamsBothWays(method: Method): boolean {
  return method.streamsRequest && method.streamsResponse;
}

/**
 * The open connections of one method. `O` is the method's response, and `A` the type of the attachments.
 *
 * Calls take effect in their order when the command's write is durable, and not at all if the command is rejected. A call
 * for a connection that has closed does nothing.
 */
export class Connections<O extends object, A extends object = never> {
  /** Of the SDK: use `ctx.connections`. */
  constructor(
    private readonly command: Command,
    private readonly method: Method,
    private readonly attachmentType: MessageType<A> | undefined,
  ) {}

  /** Oldest first. A connection is listed in its opening, and no longer in its close. */
  list(): { id: string; attachment: A }[] {
    const open = this.host.listOpen().filter(({ method }) => method === this.method.method);
    const type = this.attachmentType;
    if (type) return open.map(({ id, attachment }) => ({ id, attachment: type.decode(attachment) }));
    // The compiler lets a `never` pass for any value, so the read has to throw.
    const refusal = { get: () => this.requireAttachmentType() };
    return open.map(({ id }) => Object.defineProperty({ id }, "attachment", refusal) as { id: string; attachment: A });
  }

  /** Sends a message to one connection. The message is not stored. */
  send(id: string, message: Init<O>): void {
    if (this.find(id)) this.host.send(id, this.method.response.encode(message));
  }

  /** Sends a message to all. That is much cheaper than a `send` to each. */
  broadcast(message: Init<O>, options: { readonly except?: string | readonly string[] } = {}): void {
    // Without type checks, the message would silently reach those whom it should leave out.
    if (
      typeof options !== "object" ||
      Symbol.iterator in options ||
      Object.keys(options).some((key) => key !== "except")
    ) {
      throw new TypeError("to leave out connections, call broadcast(message, { except: id })");
    }
    const { except = [] } = options;
    const ids = typeof except === "string" ? [except] : except;
    this.host.broadcast(this.method.method, this.method.response.encode(message), ids);
  }

  /** Keeps up to 2 KiB with a connection until it has closed. Each change costs a write. */
  attach(id: string, attachment: Init<A>): void {
    const bytes = this.requireAttachmentType().encode(attachment);
    if (this.find(id)) this.host.attach(id, bytes);
  }

  /** A copy, which is empty before the first `attach`. Undefined for a closed connection, except in its own turn. */
  attachment(id: string): A | undefined {
    const type = this.requireAttachmentType();
    const found = this.find(id);
    return found ? type.decode(found.attachment) : undefined;
  }

  /** Ends a connection behind the messages that it was sent: normally, or with the code and message of `error`. */
  close(id: string, error?: Rejection): void {
    if (this.find(id)) this.host.close(id, error === undefined ? 0 : error.code, error?.message ?? "");
  }

  private get host(): HostConnections {
    if (this.command.hasEnded) refuseLate("connections");
    return host().connections;
  }

  /** The client of another method would decode the bytes as another type. */
  private find(id: string): ConnectionRecord | null {
    const found = this.host.find(id);
    if (!found || found.method === this.method.method) return found;
    const fault = `the connection ${id} belongs to ${found.method}, not to ${this.method.method}`;
    throw new TypeError(`${fault}; pass its own method to ctx.connections`);
  }

  private requireAttachmentType(): MessageType<A> {
    if (this.attachmentType) return this.attachmentType;
    throw new TypeError("name the message type of the attachments, as in ctx.connections(Rooms.join, Member)");
  }
}
