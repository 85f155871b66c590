import type { Call } from "../../call.js";
import { ActionContext } from "../../context.js";
import type { Command } from "../../contract.js";
import { host } from "../../host.js";
import type { Claims } from "../../user-call.js";
import { handOver } from "./hand-over.js";
import { showAsNames } from "./env.js";

/** A property of each context itself, so that `{ ...env }` has it. */
const CLIENT_ADDRESS: PropertyDescriptorMap = {
  clientAddress: {
    enumerable: true,
    configurable: true,
    get(this: { present_(): { address_: string } }) {
      return this.present_().address_;
    },
    set(this: { address_: string }, address: string) {
      this.address_ = address;
    },
  },
};

/** The second and third argument of a handler's `fetch`. Hono has it in `c.env` and `c.executionCtx`. */
export class HttpContext extends ActionContext {
  /** The settings and granted secrets are strings. A secret that has no value throws. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- an app may add properties of any type
  [name: Uppercase<string>]: any;
  /** The client's IP address. Behind a proxy it is the proxy's, unless the host has that among its `--trusted-proxies`. */
  readonly clientAddress!: string;
  private pending_: Promise<unknown>[] | undefined;

  /** Of the SDK. */
  static override of(command: Command): HttpContext {
    const context = Object.create(HttpContext.prototype, CLIENT_ADDRESS);
    context.ownCommand_ = command;
    host().context = context;
    return context;
  }

  /**
   * Keeps the handler running after its response until the promise has settled, for at most `timeoutMs`, or 5 s if the client has
   * left a stream. A failure is only logged, and a crash of the node loses the work: use `effect` for what must happen.
   */
  waitUntil(promise: Promise<unknown>): void {
    const logged = Promise.resolve(promise).catch((error: unknown) => console.error("A promise of waitUntil was rejected:", error));
    (this.present_().pending_ ??= []).push(logged);
  }

  /** Does nothing, as in a Worker that has no origin server behind it. */
  passThroughOnException(): void {}

  /**
   * Hands the client to a connection or a live method, as a user whom this code has signed in. Return the response:
   * `return ctx.handOver({ sub: "ada" }, Rooms.join({ room }))`. The host then serves the client, and the handler's instance is free.
   * The claims and the method's rule work as in `callAs`. A claim `exp`, in seconds since 1970, ends the stream at that time.
   */
  handOver<R extends object>(claims: Claims, call: Call<R>): Promise<Response> {
    return handOver(claims, call);
  }

  /** A handler's headers belong to its Response. */
  override header(name: string): never {
    throw new TypeError(`an HTTP handler has no ctx.header: set ${name} in its Response`);
  }

  /** A handler cannot send trailers. */
  override trailer(name: string): never {
    throw new TypeError(`an HTTP handler has no ctx.trailer: send ${name} as a header of its Response`);
  }

  /** Of the SDK: the promises of `waitUntil`. None of them rejects. */
  static pending(context: HttpContext): Promise<unknown>[] | undefined {
    return context.pending_;
  }
}

// As for a Worker that no other Worker has called. Each request has its own object, which middleware may change or replace.
Object.defineProperty(HttpContext.prototype, "props", {
  get(this: { props_?: unknown }) {
    return (this.props_ ??= {});
  },
  set(this: object, value: unknown) {
    Object.defineProperty(this, "props", { value, writable: true, enumerable: true, configurable: true });
  },
});

showAsNames(HttpContext.prototype, (context) => context);
