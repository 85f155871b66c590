// The global `fetch` of actions.
//
// A request's stream is sent while it is read (`upload.ts`). The `user-agent` is `Stead`, and `statusText` is
// the standard phrase of the status. A response that the host has decompressed has no `content-encoding` and no
// `content-length`.

import { loop } from "../../loop.js";
import { Content } from "./body.js";
import { exchange } from "./exchange.js";
import { freeze, type Headers } from "./headers.js";
import { noteLength } from "./lengths.js";
import { Request, stateOf } from "./request.js";
import { type Response, responseWith } from "./response.js";

export function fetch(input: unknown, init: RequestInit | undefined = undefined): Promise<Response> {
  // Outside an action this throws: nobody would see a rejected promise there.
  loop("fetch");
  return fetched(input, init);
}

async function fetched(input: unknown, init: RequestInit | undefined): Promise<Response> {
  const request = new Request(input, init);
  const { content, duplex, followed: signal } = stateOf(request);
  const { body, headers, ...head } = await exchange({ request, signal, isFullDuplex: duplex === "full", body: content && (content.bytes ?? content.stream) } as never);
  noteLength(headers.get("content-length"), body);
  return responseWith({ ...head, type: "basic", headers: freeze(headers as unknown as Headers), content: body && new Content(body as Uint8Array) });
}
