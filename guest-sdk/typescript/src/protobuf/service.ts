// Services, as the generated code makes them.

import { Call } from "../call.js";
import type { Init, MessageType, Method, Role, Service } from "./types.js";

/** Name in the .proto, request, response, what streams (`in`, `out` or `both`), the role in a workflow, and the entity key. */
export type MethodDeclaration = readonly [string, MessageType<any>, MessageType<any>, ("in" | "out" | "both" | "")?, (Role | "")?, string?];

/** Declares a service, by the names of its methods in TypeScript. */
export function service<S extends Service>(name: S["$type"], methods: Record<string, MethodDeclaration>): S {
  const made: Record<string, unknown> = { $type: name };
  for (const [key, [method, request, response, streams, role, entityKey]] of Object.entries(methods)) {
    const call = (message: Init<object>) => new Call(name, method, request.encode(message), response);
    made[key] = Object.assign(call, {
      service: name,
      method,
      handler: key,
      request,
      response,
      streamsRequest: streams === "in" || streams === "both",
      streamsResponse: streams === "out" || streams === "both",
      ...(role && { role }),
      ...(entityKey && { entityKey }),
    }) satisfies Method;
  }
  return made as S;
}

export function methodsOf(of: Service): Method[] {
  return Object.values(of).filter((method): method is Method => typeof method === "function");
}
