// What may be sent again, and when.

import { type Connection, HEALTH, isRefusedByProxy, markOf } from "./connection.js";
import { sleep, until, within } from "./signals.js";

const BACKOFF_FIRST_MS = 200;
const BACKOFF_MAX_MS = 10_000;
const DOCUMENT_TIMEOUT_MS = 15_000;
const DOCUMENT_KEPT_MS = 60_000;
/** While the host responds. After the first, it may only just have come back. */
const DOCUMENT_FAILURES_MAX = 3;

/** Waits a random part of a time that doubles, so that the clients of a host that was away do not return together. */
export class Backoff {
  private limitMs = BACKOFF_FIRST_MS;

  wait(signal: AbortSignal, askedMs = 0): Promise<void> {
    const ms = askedMs + this.limitMs * (0.25 + 0.75 * Math.random());
    this.limitMs = Math.min(2 * this.limitMs, BACKOFF_MAX_MS);
    return sleep(signal, ms);
  }
}

const timedOut = (): Error => new Error("timed out");

type Paths = Record<string, { post?: { "x-stead-repeatable"?: unknown } } | undefined>;

/**
 * Asks the host which methods may be repeated. A .proto file does not tell an action or a replicated entity, which ignore
 * idempotency keys, from other entities. The client asks only after an attempt has failed.
 */
export class RepeatableMethods {
  private document: { paths: Promise<Paths>; askedAt: number } | undefined;
  private health: Promise<unknown> | undefined;

  constructor(
    private readonly url: string,
    private readonly connection: Connection,
    private readonly closed: AbortSignal,
  ) {}

  /**
   * Waits until the host responds. Undefined if it does not say, or if a proxy does not pass its document on. A proxy may refuse
   * the health check for good too, so only a caller with a deadline waits for that to end.
   */
  async has(service: string, method: string, signal: AbortSignal, hasDeadline: boolean): Promise<boolean | undefined> {
    let failures = 0;
    for (const backoff = new Backoff(); ; await backoff.wait(signal)) {
      signal.throwIfAborted();
      const paths = await until(signal, this.paths().catch(() => undefined));
      if (paths) {
        const said = paths[`/${service}/${method}`]?.post?.["x-stead-repeatable"];
        return typeof said === "boolean" ? said : undefined;
      }
      const error = await until(signal, (this.health ??= this.checkHealth()));
      failures = error === undefined || markOf(error) !== null || (!hasDeadline && isRefusedByProxy(error)) ? failures + 1 : 0;
      if (failures === DOCUMENT_FAILURES_MAX) return undefined;
    }
  }

  /** Resolves with the error, if there is one. */
  private async checkHealth(): Promise<unknown> {
    const check = (signal: AbortSignal): Promise<Uint8Array> => until(signal, this.connection.unary({ target: HEALTH, signal }));
    try {
      await within(this.closed, DOCUMENT_TIMEOUT_MS, timedOut, check);
      return undefined;
    } catch (error) {
      return error;
    } finally {
      this.health = undefined;
    }
  }

  private paths(): Promise<Paths> {
    if (!this.document || Date.now() - this.document.askedAt > DOCUMENT_KEPT_MS) {
      const paths = within(this.closed, DOCUMENT_TIMEOUT_MS, timedOut, (signal) => this.fetch(signal));
      this.document = { paths, askedAt: Date.now() };
      paths.catch(() => (this.document = undefined));
    }
    return this.document.paths;
  }

  private async fetch(signal: AbortSignal): Promise<Paths> {
    const response = await fetch(`${this.url}/openapi.json?host`, { signal, cache: "no-cache" });
    const text = await response.text();
    if (response.headers.has("stead-error") && response.status < 500 && response.status !== 429) return {};
    if (!response.ok || !text.includes('"x-stead-repeatable"')) throw new Error("this is not the host's document");
    return (JSON.parse(text) as { paths?: Paths }).paths ?? {};
  }
}
