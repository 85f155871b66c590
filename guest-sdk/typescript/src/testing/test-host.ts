// Tests against the real component, on a host of their own.

import { methodsOf } from "../protobuf/service.js";
import type { Init, Method, Service } from "../protobuf/types.js";
import { send } from "./grpc-web.js";
import { converse } from "./grpc.js";
import { HostProcess } from "./host-process.js";

export interface HostOptions {
  /** Origins that actions may send requests to, beside those of stead.project.toml. */
  readonly allow?: readonly string[];
  /** Secrets with their values. They are stored and granted. */
  readonly secrets?: Readonly<Record<string, string>>;
  /** They override those of stead.project.toml. */
  readonly settings?: Readonly<Record<string, string>>;
  /** The stage of that file; by default `test`, if it has one. */
  readonly stage?: string;
  /** Where the clock begins; by default at the real time. */
  readonly now?: Date;
  /** The folder of the project; by default the one around the working directory. */
  readonly dir?: string;
  /** A built component to deploy instead of the project's. */
  readonly module?: string;
}

export interface CallOptions {
  /** The claims of the caller's token, such as `{ sub: "ada" }`. Without them, the caller has no token. */
  readonly claims?: Readonly<Record<string, unknown>>;
  readonly metadata?: Readonly<Record<string, string>>;
  readonly idempotencyKey?: string;
}

type Sent<M, I> = M extends { readonly streamsRequest: true } ? Iterable<Init<I>> | AsyncIterable<Init<I>> : Init<I>;
type Received<M, O> = M extends { readonly streamsResponse: true } ? AsyncGenerator<O, void> : Promise<O>;

/** The methods of a service. A call that is rejected throws a `Rejection`. The messages of an async iterable are sent as they come. */
export type Client<S> = {
  readonly [K in Exclude<keyof S, "$type">]: S[K] extends Method<infer I, infer O>
    ? (request: Sent<S[K], I>, options?: CallOptions) => Received<S[K], O>
    : never;
};

/** The part of Vitest that ties a host to a test. Its hooks throw outside of one. */
export interface Runner {
  onTestFailed(hook: (context: { task: object }) => Promise<void>): void;
  onTestFinished(hook: (context: { task: { concurrent?: boolean } }) => Promise<void>): void;
}

/** The workers of Vitest share a build. */
const RUN = process.env["VITEST"] ? `vitest ${process.ppid}` : `${process.pid} ${performance.timeOrigin}`;

/**
 * Builds the project, unless another test has, and deploys it to a new host with an empty store. Under Vitest, the host ends
 * with the test that started it, and a test that fails shows its log. In any case it ends with this process.
 */
export async function startHost(options: HostOptions = {}): Promise<TestHost> {
  const name = "vitest";
  const runner: Runner | undefined = process.env["VITEST"] ? await import(/* @vite-ignore */ name).catch(() => undefined) : undefined;
  const host = new HostProcess();
  // Among concurrent tests the hook may be that of another one.
  ifInTest(() => runner?.onTestFinished(async ({ task }) => void (task.concurrent || (await host.end()))));
  try {
    // The host says what is wrong with a time that is no Date.
    const now = options.now instanceof Date ? options.now.getTime() || 0 : options.now;
    const [url, adminUrl, nowMs] = (await host.ask({ start: { ...options, now, run: RUN } })).split(" ");
    return new TestHost(host, runner, url!, adminUrl!, Number(nowMs));
  } catch (error) {
    await host.end();
    throw error;
  }
}

function ifInTest(addHook: () => void): void {
  try {
    addHook();
  } catch {
    // A host may serve all tests of a file.
  }
}

export class TestHost {
  /** The tests that have shown the log. */
  private readonly told = new WeakSet<object>();

  /** Of the SDK: use `startHost`. */
  constructor(
    private readonly process: HostProcess,
    private readonly runner: Runner | undefined,
    /** The services port, for HTTP routes such as a webhook's. */
    readonly url: string,
    /** The admin port, with the console. */
    readonly adminUrl: string,
    private nowMs: number,
  ) {
    this.showLogAtFailure();
  }

  /** The time of the host. It stands still until `advance`. */
  get now(): Date {
    return new Date(this.nowMs);
  }

  /** Calls a service: `await host.client(Cart, { claims: { sub: "ada" } }).addItem({ .. })`. */
  client<S extends Service>(service: S, common: CallOptions = {}): Client<S> {
    const methods = methodsOf(service).map((method) => {
      const call = (request: object, options?: CallOptions) => {
        const replies = this.replies(method, request, { ...common, ...options });
        return method.streamsResponse ? replies : only(replies);
      };
      return [method.handler, call];
    });
    return Object.fromEntries(methods);
  }

  /** Requests a path of a handler, a route or a static file: `await host.fetch("/api/tags")`. It follows no redirect by default. */
  fetch(path: string, init: RequestInit = {}): Promise<Response> {
    this.showLogAtFailure();
    if (!path.startsWith("/")) throw new TypeError(`host.fetch takes a path that begins with /, not ${path}`);
    return fetch(this.url + path, { redirect: "manual", ...init });
  }

  /** All replies of a method with the option `(stead.streamed_command)`, whose type does not show that it streams. */
  stream<I extends object, O extends object>(method: Method<I, O>, request: Init<I>, options: CallOptions = {}): AsyncGenerator<O, void> {
    return this.replies(method, request, options);
  }

  /**
   * Moves the clock by so many milliseconds. Timers and sleeps of workflows fire in order, each at its own time. Returns when
   * they are done, with their effects, consumers and views.
   */
  async advance(milliseconds: number): Promise<void> {
    this.showLogAtFailure();
    this.nowMs = Number(await this.process.ask({ advance: milliseconds }));
  }

  /** Returns when effects, steps of workflows, consumers and views have nothing more to do at the present time. */
  settle(): Promise<void> {
    return this.advance(0);
  }

  /** A token that the host accepts, for `authorization: Bearer ..`. */
  token(claims: Readonly<Record<string, unknown>>): Promise<string> {
    return this.process.ask({ token: claims });
  }

  /** The calls so far, what functions printed, and crashes. */
  log(): Promise<string> {
    return this.process.log();
  }

  /** Ends the host, and deletes its store. */
  async close(): Promise<void> {
    await this.process.end();
  }

  private replies<O>(method: Method, request: object, { claims, metadata, idempotencyKey }: CallOptions): AsyncGenerator<O, void> {
    this.showLogAtFailure();
    const isGradual = method.streamsRequest && Symbol.asyncIterator in request;
    const requests = isGradual ? [] : method.streamsRequest ? [...(request as Iterable<object>)] : [request];
    const payloads = requests.map((message) => method.request.encode(message));
    const opened = (async () => {
      // A query waits for the commands before it.
      const headers: Record<string, string> = { "stead-write-token": "all", ...metadata };
      if (claims) headers["authorization"] = `Bearer ${await this.token(claims)}`;
      if (idempotencyKey !== undefined) headers["idempotency-key"] = idempotencyKey;
      const url = `${this.url}/${method.service}/${method.method}`;
      return isGradual ? converse(url, headers, encoded(method, request as AsyncIterable<object>)) : send(url, headers, payloads);
    })();
    // Who reads the replies gets the error.
    opened.catch(() => {});
    return (async function* () {
      for await (const reply of await opened) yield method.response.decode(reply) as O;
    })();
  }

  private showLogAtFailure(): void {
    ifInTest(() =>
      this.runner?.onTestFailed(async ({ task }) => {
        if (this.told.has(task)) return;
        this.told.add(task);
        console.error(`The log of the test host:\n${await this.log()}`);
      }),
    );
  }
}

async function* encoded({ request }: Method, messages: AsyncIterable<object>): AsyncGenerator<Uint8Array, void> {
  for await (const message of messages) yield request.encode(message);
}

async function only<T>(replies: AsyncGenerator<T, void>): Promise<T> {
  const all = [];
  for await (const reply of replies) if (all.push(reply) > 1) break;
  if (all.length !== 1) throw new TypeError("the method streams its replies; call it with host.stream(..)");
  return all[0]!;
}
