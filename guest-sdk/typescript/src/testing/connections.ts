// The connections of an entity under test, with the rules and limits of a host.

import type { ConnectionRecord, HostConnections } from "../connections.js";
import { NO_BYTES } from "../contract.js";
import type { Method } from "../protobuf/types.js";
import { Code, Rejection } from "../rejection.js";

const CALLS_MAX = 10_000;
const SENT_BYTES_MAX = 4 << 20;
const ATTACHMENT_BYTES_MAX = 2 << 10;

/** A connection as the host holds it. */
interface Held extends ConnectionRecord {
  /** One that is `closing` has ended for its client, and the entity has yet to learn of that. */
  phase: "open" | "closing" | "closed";
  error: Rejection | undefined;
  inbox: Uint8Array[];
  /** Runs the entity's handler of the close. */
  runClose(): void;
}

export class FakeConnections implements HostConnections {
  /** The connection whose turn runs. */
  current: Held | undefined;
  private readonly held = new Map<string, Held>();
  private used = { calls: 0, sentBytes: 0, attachmentBytes: 0 };

  listOpen(): Held[] {
    return [...this.held.values()].filter(({ phase }) => phase === "open");
  }

  find(id: string): Held | null {
    return id === this.current?.id ? this.current : this.findOpen(id);
  }

  send(id: string, payload: Uint8Array): void {
    this.count(payload.length);
    this.findOpen(id)?.inbox.push(payload);
  }

  broadcast(method: string, payload: Uint8Array, except: readonly string[]): void {
    this.count(payload.length);
    for (const held of this.listOpen()) {
      if (held.method === method && !except.includes(held.id)) held.inbox.push(payload);
    }
  }

  attach(id: string, attachment: Uint8Array): void {
    this.count(0);
    this.used.attachmentBytes = Math.max(this.used.attachmentBytes, attachment.length);
    const held = this.findOpen(id);
    if (held) held.attachment = attachment;
  }

  close(id: string, code: number, reason: string): void {
    this.count(0);
    const held = this.findOpen(id);
    if (held) end(held, "closing", code === 0 ? undefined : new Rejection(code as Code, reason));
  }

  /** The reply of a connection's turn arrives even if that turn has closed the connection. */
  reply(payload: Uint8Array): void {
    if (!this.current || this.current.phase === "closed") return;
    this.count(payload.length);
    this.current.inbox.push(payload);
  }

  add(method: string, runClose: () => void): Held {
    const id = `connection-${this.held.size + 1}`;
    const held: Held = { id, method, attachment: NO_BYTES, phase: "open", error: undefined, inbox: [], runClose };
    this.held.set(id, held);
    return held;
  }

  /** Returns a function that undoes the command's calls. */
  beginCommand(): () => void {
    this.used = { calls: 0, sentBytes: 0, attachmentBytes: 0 };
    return this.save();
  }

  /** Throws the rejection of a command that has exceeded a limit. */
  checkLimits(): void {
    checkLimit(this.used.calls, "calls for connections", CALLS_MAX);
    checkLimit(this.used.sentBytes, "bytes of messages for connections", SENT_BYTES_MAX);
    checkLimit(this.used.attachmentBytes, "bytes in an attachment", ATTACHMENT_BYTES_MAX);
  }

  /** Returns a function that undoes the later calls. */
  save(): () => void {
    const copies = this.listOpen().map((held) => ({ held, copy: { ...held, inbox: [...held.inbox] } }));
    return () => copies.forEach(({ held, copy }) => Object.assign(held, copy));
  }

  /** Tells the entity of the connections that have ended. */
  runCloses(): void {
    // The connection whose turn runs calls this again when its turn has ended.
    if (this.current) return;
    for (const held of this.held.values()) {
      if (held.phase === "closing") held.runClose();
    }
  }

  /** The entity is gone, so it learns of no close. */
  endAll(): void {
    for (const held of this.held.values()) {
      const error = held.phase === "open" ? new Rejection(Code.NotFound, "the entity was deleted") : held.error;
      end(held, "closed", error);
    }
  }

  private findOpen(id: string): Held | null {
    const held = this.held.get(id);
    return held?.phase === "open" ? held : null;
  }

  private count(sentBytes: number): void {
    this.used.calls += 1;
    this.used.sentBytes += sentBytes;
  }
}

export interface MayBeRejected {
  readonly rejection: Rejection | undefined;
}

type Fields = Record<string, unknown>;

type ConnectionTurn = "opened" | "message" | "closed";

/** A client's end of a connection in a scenario. `I` is its request, and `O` the outcome of a command. */
export class TestConnection<I, O extends MayBeRejected> {
  /** The outcome of the opening. */
  readonly opened: O;
  private readonly held: Held;
  private readonly opening: Fields;

  /** Of the SDK: use `connect` of a scenario. */
  constructor(
    private readonly all: FakeConnections,
    private readonly method: Method,
    opening: object,
    private readonly command: (id: string, turn: ConnectionTurn, request: object) => O,
  ) {
    this.opening = this.copy(opening);
    this.held = all.add(method.method, () => this.run("closed", {}));
    this.opened = this.run("opened", opening);
  }

  get id(): string {
    return this.held.id;
  }

  get isOpen(): boolean {
    return this.held.phase === "open";
  }

  /** What has ended the connection; undefined while it is open, and after a normal end. */
  get error(): Rejection | undefined {
    return this.held.error;
  }

  /** Runs a message. Its rejection ends the connection. */
  send(message: I): O {
    this.requireOpen();
    const filled = this.copy(message ?? {});
    for (const path of this.method.entityKey?.split(" ") ?? []) {
      const isSame = fillField(filled, this.opening, path.split("."));
      if (!isSame) throw new Error(`${path} names another entity than the opening; leave it out`);
    }
    for (const path of this.method.checkedFields?.split(" ") ?? []) fillField(filled, this.opening, path.split("."));
    return this.run("message", filled);
  }

  /** The client leaves. */
  close(): O {
    this.requireOpen();
    return this.run("closed", {});
  }

  /** The messages that the client has received since the last call. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- a scenario knows the class, and not the service's types
  take(): any[] {
    return this.held.inbox.splice(0).map((payload) => this.method.response.decode(payload));
  }

  private copy(request: object): Fields {
    return this.method.request.decode(this.method.request.encode(request)) as Fields;
  }

  private requireOpen(): void {
    if (!this.isOpen) throw new Error(`the connection has ended${this.error ? `: ${this.error.message}` : ""}`);
  }

  private run(turn: ConnectionTurn, request: object): O {
    const { all, held } = this;
    if (turn === "closed") held.phase = "closed";
    let outcome: O;
    all.current = held;
    try {
      outcome = this.command(held.id, turn, request);
    } finally {
      all.current = undefined;
    }
    if (outcome.rejection && this.isOpen) end(held, turn === "opened" ? "closed" : "closing", outcome.rejection);
    all.runCloses();
    return outcome;
  }
}

/** Gives a field that the message leaves out the opening's value, as a host does. Returns whether both agree then. */
function fillField(message: Fields, opening: Fields, [name = "", ...inner]: string[]): boolean {
  if (inner.length === 0) {
    message[name] ||= opening[name];
    return message[name] === opening[name];
  }
  if (!opening[name] && !message[name]) return true;
  message[name] ??= {};
  return fillField(message[name] as Fields, (opening[name] ?? {}) as Fields, inner);
}

function end(held: Held, phase: Held["phase"], error: Rejection | undefined): void {
  held.phase = phase;
  held.error = error;
}

function checkLimit(found: number, what: string, max: number): void {
  if (found > max) throw new Rejection(Code.ResourceExhausted, `the command has ${found} ${what}; the limit is ${max}`);
}
