// The headers that `fetch` sends.

/** These describe one connection, so the host writes them itself. A proxy has them among the headers that it copies. */
const OF_THE_HOST = ["host", "connection", "keep-alive", "proxy-connection", "proxy-authenticate", "proxy-authorization", "transfer-encoding", "http2-settings"];
const CONDITIONAL = ["if-modified-since", "if-none-match", "if-unmodified-since", "if-match", "if-range"];

/** Those of the request, and what its options add. */
export function headersOf(request: Request): Headers {
  const headers = new Headers(request.headers);
  const supply = (name: string, value: string) => headers.has(name) || headers.set(name, value);
  for (const name of OF_THE_HOST) headers.delete(name);
  // Some clients offer h2c with every request. Code that asks for a WebSocket gets the host's refusal.
  if (headers.get("upgrade")?.toLowerCase() !== "websocket") headers.delete("upgrade");
  supply("accept", "*/*");
  supply("user-agent", "Stead");
  if (headers.has("range")) supply("accept-encoding", "identity");
  const cache = request.cache === "default" && CONDITIONAL.some((name) => headers.has(name)) ? "no-store" : request.cache;
  if (cache === "no-cache") supply("cache-control", "max-age=0");
  if (cache === "no-store" || cache === "reload") for (const name of ["pragma", "cache-control"]) supply(name, "no-cache");
  // It could ask for a coding that nothing here decodes. Without it, the host offers its own.
  if (/\b(br|zstd)\b|\*/i.test(headers.get("accept-encoding") ?? "")) headers.delete("accept-encoding");
  return headers;
}

/** The header `referer` that the request's policy allows for this URL. */
export function referrerFor({ referrer, referrerPolicy }: Request, url: URL): string | undefined {
  if (!/^https?:/.test(referrer)) return undefined;
  const from = Object.assign(new URL(referrer), { username: "", password: "", hash: "" });
  const policy = referrerPolicy || "strict-origin-when-cross-origin";
  const isSame = from.origin === url.origin;
  const isDowngrade = from.protocol === "https:" && url.protocol !== "https:";
  if (policy === "no-referrer" || (policy === "same-origin" && !isSame) || (isDowngrade && /strict|downgrade/.test(policy))) return undefined;
  return policy === "origin" || policy === "strict-origin" || (policy.endsWith("cross-origin") && !isSame) ? `${from.origin}/` : from.href;
}
