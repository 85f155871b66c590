// Finds the handlers of methods that the host or the SDK answers itself.

import { streamsBothWays } from "./connections.js";
import { methodsOf } from "./protobuf/service.js";
import type { Method, Service } from "./protobuf/types.js";

/** The SDK calls these methods of a class, also if an rpc has the same name. */
const OWN_METHODS: Record<string, string[]> = { "event-sourced": ["apply", "snapshot", "restore"], workflow: ["run"] };

export function isConnection(kind: string, method: Method): boolean {
  return (kind === "event-sourced" || kind === "value") && streamsBothWays(method);
}

/** Whether the host answers the method by a unary one. A replicated entity without such a one has a streamed command. */
export function isLive(kind: string, service: Service, method: Method): boolean {
  if (!method.streamsResponse || kind === "action" || isConnection(kind, method)) return false;
  if (kind !== "replicated") return true;
  const unary = methodsOf(service).filter((other) => !other.streamsResponse);
  return unary.some(({ request, response }) => request === method.request && response === method.response);
}

/** The build loads the module, and so shows these warnings. */
export function warnOfUncalledHandlers(kind: string, service: Service, code: new () => object): void {
  for (const method of methodsOf(service)) {
    const { handler } = method;
    const reason = whyUncalled(kind, service, method);
    if (reason === undefined || OWN_METHODS[kind]?.includes(handler)) continue;
    if (!hasMethod(code.prototype, handler)) continue;
    const isHelper = new RegExp(`this\\.${handler}\\b`).test(Function.prototype.toString.call(code));
    // The author of a replicated entity may expect both calls.
    if (isHelper && kind !== "replicated") continue;
    console.error(`warning: ${code.name}.${handler} is never called for ${service.$type}.${method.method}, ${reason}`);
  }
}

/** Runs no getter. */
function hasMethod(prototype: object | null, name: string): boolean {
  if (prototype === null || prototype === Object.prototype) return false;
  const own = Object.getOwnPropertyDescriptor(prototype, name);
  return own ? typeof own.value === "function" : hasMethod(Object.getPrototypeOf(prototype), name);
}

function whyUncalled(kind: string, service: Service, method: Method): string | undefined {
  if (isLive(kind, service, method)) {
    const cure =
      kind === "replicated"
        ? "add `option (stead.streamed_command) = true` to the rpc, or remove the handler"
        : "remove the handler, or move the rpc to an action";
    return `because the host answers a live method by a unary one; ${cure}`;
  }
  if (kind !== "workflow") return undefined;
  if (method.role === "start") return "because that starts the workflow; move the code to run";
  if (method.role === "signal") return "because that is a signal; wait for it in run, with ctx.signal";
  if (method.role === "cancel") return "because that cancels the workflow; give its steps compensations";
  if (method.response.$type !== "stead.workflow.v1.Status") return undefined;
  return "because the SDK answers with the status; remove the handler, or give the rpc another response";
}
