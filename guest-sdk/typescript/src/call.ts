import type { Entry, Target } from "./contract.js";
import type { MessageType } from "./protobuf/types.js";

/** Metadata for the host: how long one try of an effect may take. From the host: how long the caller waits. */
export const TIMEOUT_MS = "stead-timeout-ms";
/** Metadata for the host: calls of an entity with the same key take effect once. */
export const IDEMPOTENCY_KEY = "stead-idempotency-key";
/** Metadata for the host: the token with which the result of an effect comes back. */
export const RESULT_TO = "stead-result-to";
/** Metadata from the host: a claim of the caller's token. */
export const CLAIM = "stead-claim-";
/** Metadata from the host: a setting of the module. */
export const SETTING = "stead-setting-";
/** Metadata from the host: which turn of a streamed command this is. */
export const STREAM_TURN = "stead-stream-turn";
/** Metadata from the host: the name of the timer whose command this is. */
export const TIMER = "stead-timer";
/** Metadata from the host: the time of a calendar for which this call was planned. */
export const PLANNED_MS = "stead-planned-ms";

/**
 * A call of a method that answers `R`. Making one calls nothing: forward to it, give it to an effect or a timer, make it a
 * workflow's step, or call it from an action. The methods of a service make them: `Stock.reserve({ sku: "kettle" })`.
 */
export class Call<R extends object = object> implements Target {
  constructor(
    readonly service: string,
    readonly method: string,
    readonly payload: Uint8Array,
    /** The type of the reply. */
    readonly response: MessageType<R>,
    readonly metadata: readonly Entry[] = [],
  ) {}

  /** Adds metadata. `name` is in lower case and does not begin with `stead-`; if it ends in `-bin`, the value is in base64. */
  withMetadata(name: string, value: string): Call<R> {
    return new Call(this.service, this.method, this.payload, this.response, [...this.metadata, { name, value }]);
  }

  /** Limits each try of an effect; the default is 30 s. It has no effect on a forward, which has the deadline of its caller. */
  withTimeout(milliseconds: number): Call<R> {
    return this.withMetadata(TIMEOUT_MS, String(Math.trunc(milliseconds)));
  }

  /**
   * Calls that an action makes of one entity with the same key, of 1 to 200 bytes, take effect once within 24 hours.
   * Effects of entities and workflows have keys of their own, and an entity's forward has the key of its caller.
   * The forward of an action or a replicated entity has none: make one of `ctx.caller` and `ctx.commandId`.
   * Undefined and null, as for a missing header, mean no key.
   */
  withIdempotencyKey(key: string | null | undefined): Call<R> {
    return key === undefined || key === null ? this : this.withMetadata(IDEMPOTENCY_KEY, key);
  }
}

/** What the contract takes of a call: it looks at each field that it knows. */
export function targetOf({ service, method, payload, metadata }: Call<any>): Target {
  return { service, method, payload, metadata };
}

/** The metadata of a call, in the order in which it was sent. Names are in lower case; values of names that end in `-bin` are in base64. */
export class Metadata implements Iterable<readonly [string, string]> {
  constructor(private readonly entries: readonly Entry[]) {}

  /** The first value under this name. */
  get(name: string): string | undefined {
    return this.entries.find((entry) => entry.name === name)?.value;
  }

  *[Symbol.iterator](): Iterator<readonly [string, string]> {
    for (const { name, value } of this.entries) yield [name, value];
  }
}

/** The contract has a timer's calendar behind its method. */
export function withCalendar(method: string, { cron, zone }: { readonly cron: string; readonly zone: string }): string {
  return `${method}|${cron}|${zone}`;
}
