// A streaming method that the client reaches through an HTTP handler, which signs the user in and hands the stream over.

import { Call } from "../call.js";
import type { Method } from "../protobuf/types.js";

/** It has no request, because the handler makes that. */
export class CallAtPath<R extends object> extends Call<R> {
  constructor(
    { service, method, response }: Pick<Method<never, R>, "service" | "method" | "response">,
    readonly path: string,
  ) {
    super(service, method, new Uint8Array(), response);
    if (!path.startsWith("/")) throw new TypeError(`the path of a handler begins with /, but is ${path}`);
  }
}

/** For `client.watch` and `useLive`: a live method that the handler at `path` hands over. */
export function atPath<I extends object, O extends object>(method: Method<I, O>, path: string): Call<O> {
  return new CallAtPath(method, path);
}

export function pathOf(call: object): string | undefined {
  return call instanceof CallAtPath ? call.path : undefined;
}
