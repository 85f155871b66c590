// Services, as the generated code makes them.

import { Call } from "../call.js";
import type { Init, MessageType, Method, Role, Service } from "./types.js";

/**
 * Name in the .proto, request, response, what streams (`in`, `out` or `both`), the role in a workflow, the entity key,
 * `unordered` if the method only reads, or waits for later commands, and the checked fields of a connection.
 */
export type MethodDeclaration = readonly [string, MessageType<any>, MessageType<any>, ("in" | "out" | "both" | "")?, (Role | "")?, string?, ("unordered" | "")?, string?];

/** The methods whose calls a client sends to each entity in order, by `service/method`. */
export const orderedMethods = new Map<string, Method>();

/** The fields of a request's entity key, each with its part of the id. */
export function keyOf({ entityKey, request }: Method, payload: Uint8Array): [field: string, part: string][] {
  const message = request.decode(payload);
  return (entityKey?.split(" ") ?? []).map((path) => {
    const value = path.split(".").reduce((owner, name) => owner?.[name], message) ?? "";
    return [path, String(typeof value === "boolean" ? Number(value) : value)];
  });
}

/** Declares a service, by the names of its methods in TypeScript. */
export function service<S extends Service>(name: S["$type"], methods: Record<string, MethodDeclaration>): S {
  const made: Record<string, unknown> = { $type: name };
  for (const [key, [method, request, response, streams, role, entityKey, unordered, checkedFields]] of Object.entries(methods)) {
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
      ...(checkedFields && { checkedFields }),
    }) satisfies Method;
    if (entityKey && !unordered) orderedMethods.set(`${name}/${method}`, made[key] as Method);
  }
  return made as S;
}

export function methodsOf(of: Service): Method[] {
  return Object.values(of).filter((method): method is Method => typeof method === "function");
}
