// Calls of actions. Their handlers may be asynchronous; an event loop runs until they have ended.

import { type Answer, type Command, type Conclusion, NONE } from "./contract.js";
import { ActionContext, CommandContext } from "./context.js";
import { Loop, loop, type Steps, watchRaces } from "./loop.js";
import { Task } from "./loop/task.js";
import type { MessageType, Method } from "./protobuf/types.js";
import { Code, decodeRequest, Rejection, toRecord } from "./rejection.js";
import { answerOf } from "./reply.js";
import { reportSlip } from "./slips/report.js";
import { checkedStream } from "./slips/returned.js";

/** The engine reaches these only through an action's type, so a module without actions contains no event loop. */
export const RUNNER = { Loop, handleCall, watchRaces };

export interface ActionType {
  runner: typeof RUNNER;
  service: string;
  make: new () => object;
  methods: ReadonlyMap<string, Method>;
  /** An HTTP handler has this in place of methods. */
  handler?: {
    contextOf(command: Command): ActionContext;
    respond(context: ActionContext, command: Command, running: Loop): Promise<Answer>;
    sendEffects(context: ActionContext, running: Loop): void;
    saveEffects(context: ActionContext, running: Loop): Steps<void>;
    reportLeftWork(command: Command, running: Loop): void;
  };
}

/** The messages of a streamed request, in the order in which they were sent. */
export class Requests<T extends object> implements AsyncIterable<T> {
  constructor(private readonly type: MessageType<T>) {}

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, void> {
    for (;;) {
      const running = loop("a streamed request");
      const payload = await running.start(new Task<Uint8Array | null>("never"), () => running.host.startReceive()).promise;
      if (!payload) return;
      yield decodeRequest(this.type, payload);
    }
  }
}

/** How many causes of an error are searched for the failure of a request. */
const CAUSES_MAX = 8;

/** Handles one call. Throws only if the code crashes. The driver closes the loop afterwards. */
export function* handleCall(running: Loop, type: ActionType, handlers: any, command: Command): Steps<Conclusion> {
  const { handler } = type;
  const context = handler ? handler.contextOf(command) : ActionContext.of(command);
  let answer: Conclusion["answer"] | undefined;
  let crash: { error: unknown } | undefined;
  const ended = handler ? handler.respond(context, command, running) : answered(type, handlers, context, command, running);
  ended.then(
    (val) => (answer = { tag: "ok", val }),
    (error: unknown) => {
      const rejection = rejectionOf(error, running);
      if (rejection) answer = { tag: "err", val: toRecord(rejection) };
      else crash = { error };
    },
  );
  try {
    yield;
    if (!answer || running.isBusy) {
      const beforeWait = handler && ((): void => handler.sendEffects(context, running));
      yield* running.run(() => (crash ? "crashed" : !answer ? "running" : answer.tag === "ok" ? "succeeded" : "rejected"), beforeWait);
    }
    if (crash) throw withHint(crash.error, running);
  } catch (error) {
    if (handler) yield* handler.saveEffects(context, running);
    throw error;
  }
  if (handler && answer!.tag === "ok" && running.isBusy) handler.reportLeftWork(command, running);
  return { answer: answer!, effects: CommandContext.effects(context) };
}

/** Code that takes a promise for its result fails with words like "not a function". */
function withHint(error: unknown, { unawaited }: Loop): unknown {
  if (unawaited && error instanceof TypeError && !error.message.includes("`await`")) {
    Reflect.set(error, "message", `${error.message} (${unawaited} has not ended: is an \`await\` missing?)`);
  }
  return error;
}

/** A failed request of the global `fetch`, or the reason of `ctx.signal`, rejects the call even if a package has wrapped the error. */
function rejectionOf(error: unknown, running: Loop): Rejection | undefined {
  if (error instanceof Rejection) return error;
  for (let depth = 0; depth < CAUSES_MAX && error instanceof Error; depth++) {
    error = error.cause;
    if (error instanceof Rejection && running.failures.has(error)) return error;
  }
  return undefined;
}

async function answered(type: ActionType, handlers: any, context: ActionContext, command: Command, running: Loop): Promise<Answer> {
  const method = type.methods.get(command.method);
  if (!method) throw new Rejection(Code.Unimplemented, `${type.service} has no method ${command.method}`);
  const { handler, request, response, streamsRequest, streamsResponse } = method;
  const message = streamsRequest ? new Requests(request) : decodeRequest(request, command.payload);
  const reply = handlers[handler](context, message);
  if (!streamsResponse) return answerOf(handler, response, await reply);
  if (!reply?.[Symbol.asyncIterator] && !reply?.[Symbol.iterator]) {
    throw new TypeError(`${handler} streams its answer, so it has to be a generator: async *${handler}(ctx, ..) { yield .. }`);
  }
  const parts = reportSlip ? checkedStream(handler, reply) : reply;
  for await (const part of parts) {
    const sent = answerOf(handler, response, part);
    const effects = CommandContext.effects(context);
    await running.startInOrder(new Task("never"), () => running.host.startSend({ answer: sent, effects })).promise;
  }
  return NONE;
}
