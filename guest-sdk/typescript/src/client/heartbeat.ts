// Finds out that a connection is dead. A subscription cannot tell: it is silent as long as its result stays the same.

import { type Connection, HEALTH, isRefusedByProxy, NoResponse } from "./connection.js";
import { until, within } from "./signals.js";

export class Heartbeat {
  private readonly guarded = new Set<AbortController>();
  private timer: ReturnType<typeof setTimeout> | undefined;
  private check: AbortController | undefined;

  constructor(
    private readonly connection: Connection,
    private readonly everyMs: number,
  ) {}

  /** Aborts the attempt with `NoResponse` if the host stays silent, and then does not respond to a health check. */
  guard(attempt: AbortController): void {
    if (attempt.signal.aborted) return;
    this.guarded.add(attempt);
    if (this.guarded.size === 1) this.restart();
    attempt.signal.addEventListener("abort", () => {
      this.guarded.delete(attempt);
      if (this.guarded.size === 0) this.restart();
    });
  }

  /** The silence begins now. */
  restart(): void {
    clearTimeout(this.timer);
    this.check?.abort();
    this.check = undefined;
    if (this.guarded.size > 0) this.timer = setTimeout(() => void this.ask(), this.everyMs);
  }

  private async ask(): Promise<void> {
    const check = (this.check = new AbortController());
    const silent = (): NoResponse => new NoResponse("the host does not respond");
    const health = (signal: AbortSignal): Promise<Uint8Array> => until(signal, this.connection.unary({ target: HEALTH, signal }));
    // Any response will do, also a refusal.
    const isDead = await within(check.signal, this.everyMs, silent, health).then(
      () => false,
      (error: unknown) => error instanceof NoResponse && !isRefusedByProxy(error),
    );
    if (check.signal.aborted) return;
    if (isDead) for (const attempt of [...this.guarded]) attempt.abort(silent());
    this.restart();
  }
}
