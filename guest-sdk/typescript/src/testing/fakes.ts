// Stand-ins for the host, and for the functions that the code under test calls.

import { utf8 } from "#codec";
import { installAmbientWith } from "../ambient.js";
import { SETTING } from "../call.js";
import type { Answer, Effect, HttpAnswer, HttpRequest, Target } from "../contract.js";
import { descriptionOf } from "../functions.js";
import { type Host, useHost } from "../host.js";
import { type Loop, UNTIL_GONE } from "../loop.js";
import { readPrivateFieldsWith } from "../picture.js";
import { keyOf } from "../protobuf/service.js";
import type { Init, Method } from "../protobuf/types.js";
import { Code, Rejection } from "../rejection.js";
import { type Claims, HOST, UserCall } from "../user-call.js";
import { installInNode } from "./ambient.js";
import { FakeConnections } from "./connections.js";
import { FakeData } from "./data.js";
import { installGlobals } from "./globals.js";
import { privateFieldsInNode } from "./private-fields.js";
import { FakeTasks } from "./tasks.js";

installAmbientWith(installInNode);
readPrivateFieldsWith(privateFieldsInNode);
installGlobals();

/** Stands in for a method. It gets the claims of `ctx.callAs`, and none for other calls. */
export type Stub<I, O> = (request: I, claims?: Claims) => Init<O> | void | Promise<Init<O> | void>;

type Fake = (payload: Uint8Array, claims?: Claims) => Promise<Uint8Array>;

export { keyOf };

/** By service and method; the newest one counts. */
export class Fakes {
  private readonly byTarget = new Map<string, Fake>();
  private readonly methods = new Map<string, Method>();

  add<I extends object, O extends object>(method: Method<I, O>, answer: Stub<I, O>): void {
    this.methods.set(`${method.service}/${method.method}`, method);
    this.byTarget.set(`${method.service}/${method.method}`, async (payload, claims) => {
      const request = method.request.decode(payload);
      // A mock would notice a second argument that is undefined.
      const reply = await (claims ? answer(request, claims) : answer(request));
      return method.response.encode((reply ?? {}) as Init<O>);
    });
  }

  has({ service, method }: Target): boolean {
    return this.byTarget.has(`${service}/${method}`);
  }

  /** Names the entity that a call is for, if any. A service of another module counts as an entity's if its request has a key. */
  entityOf({ service, method, payload }: Target): string | undefined {
    const called = this.methods.get(`${service}/${method}`);
    const described = descriptionOf(service);
    if (!called?.entityKey || described?.kind === "action" || described?.kind === "view") return undefined;
    const id = keyOf(called, payload).map(([, part]) => part);
    return JSON.stringify([described?.journalName ?? service, id]);
  }

  /** Undefined if nothing stands in for the method. */
  call({ service, method, payload }: Target, claims?: Claims): Promise<Uint8Array> | undefined {
    return this.byTarget.get(`${service}/${method}`)?.(payload, claims);
  }
}

/** What another service answers; the default is status 200 without a body. */
export interface WebAnswer {
  readonly status?: number;
  /** Their names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  /** A list or a generator gives the pieces of a streamed body. If a generator throws, the body breaks off. */
  readonly body?: Piece | Iterable<Piece> | AsyncIterable<Piece>;
  /** The milliseconds that the response takes on the action's clock. */
  readonly delay?: number;
}

type Piece = string | Uint8Array;

async function* piecesOf(body: WebAnswer["body"] = []): AsyncGenerator<Uint8Array, null> {
  for await (const piece of typeof body === "string" || body instanceof Uint8Array ? [body] : body) {
    if (piece.length > 0) yield typeof piece === "string" ? utf8(piece) : piece.slice();
  }
  return null;
}

/** Answers the HTTP requests of an action under test. */
export type Web = (url: string, request: HttpRequest) => WebAnswer | Promise<WebAnswer>;

function leave(): never {
  throw new Rejection(Code.Cancelled, "the caller went away");
}

function isName(claim: unknown): boolean {
  if (Array.isArray(claim)) return claim.length === 1 && isName(claim[0]);
  return typeof claim === "number" || (typeof claim === "string" && claim.trim() !== "");
}

/** The host of a test. */
export class FakeHost implements Host {
  readonly fakes = new Fakes();
  readonly data = new FakeData();
  readonly connections = new FakeConnections();
  /** The ticket of each is its index. */
  readonly handOvers: { claims: Claims; call: Target }[] = [];
  headers: [string, string][] = [];
  trailers: [string, string][] = [];
  together: Target[] = [];
  requests: Uint8Array[] = [];
  sent: Answer[] = [];
  effects: Effect[] = [];
  /** A handler sends its effects in messages that no client gets. */
  servesHttp = false;
  /** How many more messages the caller receives before it goes away. */
  patience = Infinity;
  /** When it goes away, on the action's clock. */
  leavesAtMs = Infinity;
  loop: Loop | undefined;
  readonly tasks = new FakeTasks();
  /** The milliseconds that calls take on the action's clock, by service and method. */
  readonly delays = new Map<string, number>();
  private readonly bodies = new Map<number, AsyncGenerator<Uint8Array, null>>();
  private readonly uploads = new Map<number, (piece: Uint8Array | null) => void>();
  readonly secrets = new Map<string, string>();
  web: Web = (url) => {
    throw new Rejection(Code.Unavailable, `nothing answers ${url}; use \`fetching\``);
  };

  now(): number {
    return this.tasks.elapsedMs;
  }

  startReceive(): number {
    return this.tasks.start(() => this.requests.shift() ?? null);
  }

  startSend({ answer, effects }: { answer: Answer; effects: readonly Effect[] }): number {
    return this.tasks.start(() => {
      this.effects.push(...effects);
      if (this.servesHttp && answer.tag === "none") return;
      if (this.patience-- <= 0 || this.now() >= this.leavesAtMs) leave();
      this.sent.push(answer);
    });
  }

  startCall(given: Target): number {
    // A scenario has no limits, so it needs no announcement of an effect.
    if (given.service === HOST && given.method.startsWith("Effect")) return 0;
    const ofUser = given.service === HOST ? UserCall.decode(given.payload) : undefined;
    const target = { ...given, ...ofUser };
    const name = `${target.service}/${target.method}`;
    const claims: Claims | undefined = ofUser && JSON.parse(ofUser.claims);
    if (claims && "sub" in claims && !isName(claims["sub"])) {
      const fault = "in a call on behalf of a user, the claim sub is empty, or is not one text or number; leave it out for a visitor who has not signed in";
      return this.tasks.start(() => Promise.reject(new Rejection(Code.Internal, fault)));
    }
    if (claims && given.method === "HandOver") {
      const { service, method, payload, metadata } = target;
      const ticket = this.handOvers.push({ claims, call: { service, method, payload, metadata } }) - 1;
      return this.tasks.start(() => utf8(String(ticket)));
    }
    const call = () => this.fakes.call(target, claims) ?? Promise.reject(new Rejection(Code.Unimplemented, `nothing answers ${name}`));
    return this.tasks.start(call, () => this.delays.get(name) ?? 0, this.fakes.entityOf(target));
  }

  /** The loop sleeps in the host only to learn that the client has gone, or of the deadline. A test has no deadline. */
  startSleep(milliseconds: bigint): number {
    const left = this.leavesAtMs - this.now();
    return milliseconds === UNTIL_GONE && left < Infinity ? this.tasks.start(leave, () => left) : this.tasks.idle();
  }

  startFetch(request: HttpRequest): number {
    return this.startRequest(this.tasks.idle(), request, async (pieces) => {
      const all = [];
      for await (const piece of pieces) all.push(piece);
      return new Uint8Array(Buffer.concat(all));
    });
  }

  startOpen(request: HttpRequest): number {
    return this.open(this.tasks.idle(), request);
  }

  /** The stand-in gets the request when its body has ended. */
  startUpload(request: HttpRequest): number {
    const task = this.tasks.idle();
    const pieces = [request.body];
    this.uploads.set(task, (piece) => {
      if (piece) return void pieces.push(new Uint8Array(piece));
      this.uploads.delete(task);
      this.open(task, { ...request, body: new Uint8Array(Buffer.concat(pieces)) });
    });
    return task;
  }

  private open(task: number, request: HttpRequest): number {
    return this.startRequest(task, request, async (pieces) => (this.bodies.set(task, pieces), new Uint8Array()));
  }

  startWrite(upload: number, piece: Uint8Array | null): number {
    const write = this.tasks.start(() => null);
    this.uploads.get(upload)?.(piece);
    return write;
  }

  startRead(body: number): number {
    return this.tasks.start(async () => (await this.bodies.get(body)!.next()).value ?? null);
  }

  closeBody(body: number): void {
    void this.bodies.get(body)?.return(null);
    this.bodies.delete(body);
    this.uploads.delete(body);
  }

  cancelTask(task: number): void {
    this.tasks.cancel(task);
  }

  private startRequest(task: number, request: HttpRequest, take: (pieces: AsyncGenerator<Uint8Array, null>) => Promise<Uint8Array>): number {
    const timeout = request.timeoutMs ?? Infinity;
    let delay = 0;
    const exchange = async (): Promise<HttpAnswer> => {
      const answer = await this.web(request.url, { ...request, headers: request.headers.filter(({ name }) => name !== "stead-decompress") });
      delay = answer.delay ?? 0;
      if (delay > timeout) throw new Rejection(Code.DeadlineExceeded, `${request.url} did not answer within ${timeout}ms`);
      const headers = Object.entries(answer.headers ?? {}).map(([name, value]) => ({ name, value }));
      return { status: answer.status ?? 200, headers, body: await take(piecesOf(answer.body)) };
    };
    this.tasks.begin(task, exchange, () => Math.min(delay, timeout));
    return task;
  }

  readSecret(name: string): string {
    const secret = this.secrets.get(name);
    if (secret !== undefined) return secret;
    const has = [...this.secrets.keys()].join(", ");
    const advice = has ? `the scenario has ${has}. Correct the name, or add it` : "give the scenario one";
    throw new Rejection(Code.Internal, `there is no secret ${name}; ${advice} with \`withSecret\``);
  }

  secretNames(): string[] {
    return [...this.secrets.keys()];
  }

  addTogether(target: Target): void {
    this.together.push(target);
  }

  addHeader(name: string, value: string): void {
    this.headers.push([name.toLowerCase(), value]);
  }

  addTrailer(name: string, value: string): void {
    this.trailers.push([name.toLowerCase(), value]);
  }

  /** Stands in while `run` runs. */
  during<T>(run: () => T): T {
    const previous = useHost(this);
    try {
      return run();
    } finally {
      useHost(previous);
    }
  }
}

let commands = 0;

/** Everything about a command except its method and payload. */
export class Invocation {
  nowMs = 0;
  /** Whether the test has chosen the time. Until then `Date` shows the real one. */
  hasTime = false;
  seed = 0n;
  metadata: Record<string, string> = {};
  readonly settings = new Map<string, string>();

  command(method: string, payload: Uint8Array) {
    const metadata = Object.entries(this.metadata).map(([name, value]) => ({ name, value }));
    for (const [name, value] of this.settings) metadata.push({ name: SETTING + name, value });
    return { method, payload, metadata, id: `test-${++commands}`, nowMs: BigInt(this.nowMs), seed: this.seed };
  }
}
