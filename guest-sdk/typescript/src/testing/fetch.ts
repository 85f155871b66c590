// The `fetch` of a function, with the Request and Response of Node.

import { exchange } from "../platform/web/exchange.js";

export async function fetchInNode(input: string | URL | Request, init?: RequestInit): Promise<Response> {
  // Node hides what a body was made of, and only a stream cannot be sent again.
  const isStream = Symbol.asyncIterator in Object(init?.body);
  const duplex = (init as { duplex?: string } | undefined)?.duplex;
  const isFullDuplex = duplex === "full" || (isStream && duplex === undefined);
  // Unlike a function, Node demands half duplex.
  const request = new Request(input, isFullDuplex ? ({ ...init, duplex: "half" } as RequestInit) : init);
  const sent = !request.body || isStream ? request.body : new Uint8Array(await request.arrayBuffer());
  // The request's own signal stops following this one when the request is collected.
  const signal = init?.signal ?? (input instanceof Request ? input.signal : null);
  const { body, url, redirected, ...head } = await exchange({ request, body: sent, isFullDuplex, signal });
  return Object.defineProperties(new Response(body as BodyInit | null, head), { url: { value: url }, redirected: { value: redirected }, type: { value: "basic" } });
}
