// The write tokens of a client's recent commands, by which its queries wait for them.

export const WRITE_TOKEN = "stead-write-token";

const KEPT_MAX = 16;
/** A view that is further behind does not fail the client's queries for ever. */
const KEPT_MS = 60_000;
/** The scope of a token that stands for all writes so far. */
const ALL = "all";
/** `SCOPE.NONCE`, in characters that a WebSocket's subprotocol may have. */
const TOKEN = /^([\w-]{1,64})\.[\w-]{1,64}$/;

export class WriteTokens {
  /** By scope, oldest first. A token replaces the one before it with the same scope. */
  private readonly kept = new Map<string, { token: string; until: number }>();

  /** Keeps the tokens in the headers or trailers of a response. */
  keep(headers: Headers): void {
    for (const item of headers.get(WRITE_TOKEN)?.split(",") ?? []) {
      const [token, scope] = TOKEN.exec(item.trim()) ?? [];
      if (token && scope) this.set(scope, token);
    }
    this.forgetOld();
    if (this.kept.size <= KEPT_MAX) return;
    this.kept.delete(ALL);
    for (const scope of [...this.kept.keys()].slice(0, 1 - KEPT_MAX)) this.kept.delete(scope);
    const nonce = Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(16).padStart(2, "0"));
    this.set(ALL, `${ALL}.${nonce.join("")}`);
  }

  /** The tokens to send with a request. */
  current(): string[] {
    this.forgetOld();
    return Array.from(this.kept.values(), ({ token }) => token);
  }

  private set(scope: string, token: string): void {
    this.kept.delete(scope);
    this.kept.set(scope, { token, until: Date.now() + KEPT_MS });
  }

  private forgetOld(): void {
    for (const [scope, { until }] of this.kept) if (until <= Date.now()) this.kept.delete(scope);
  }
}
