// Calls of actions. Their handlers may be asynchronous; an event loop runs until they have ended.

import { type Answer, type Command, type Conclusion, NONE } from "./contract.js";
import { ActionContext, CommandContext } from "./context.js";
import { Loop, loop, type Progress, type Steps, watchRaces } from "./loop.js";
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

/** The end of a handler, which the callbacks of its promise note for the loop. */
interface Ending extends Progress {
  answer?: Conclusion["answer"];
  crash?: unknown;
}

/** How many causes of an error are searched for the failure of a request. */
const CAUSES_MAX = 8;

/** Handles one call. Throws only if the code crashes. The driver closes the loop afterwards. */
export function* handleCall(running: Loop, type: ActionType, handlers: any, command: Command): Steps<Conclusion> {
  const { handler } = type;
  const context = handler ? handler.contextOf(command) : ActionContext.of(command);
  const ending: Ending = { state: "running" };
  begin(type, handlers, context, command, running, ending);
  try {
    yield;
    while (running.goesOn(ending)) {
      handler?.sendEffects(context, running);
      running.waited(yield running.timeout());
      yield;
      if (running.timers?.hasDue) yield* running.ring(running.timers, ending);
    }
    if (ending.state === "crashed") throw withHint(ending.crash, running);
  } catch (error) {
    if (handler) yield* handler.saveEffects(context, running);
    throw error;
  }
  if (handler && ending.state === "succeeded" && running.isBusy) handler.reportLeftWork(command, running);
  return { answer: ending.answer!, effects: CommandContext.effects(context) };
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

/** Runs the handler until it first waits. */
function begin(type: ActionType, handlers: any, context: ActionContext, command: Command, running: Loop, ending: Ending): void {
  let unary: Method | undefined;
  const fail = (error: unknown): void => {
    const rejection = rejectionOf(error, running);
    if (rejection) ending.answer = { tag: "err", val: toRecord(rejection) };
    else ending.crash = error;
    ending.state = rejection ? "rejected" : "crashed";
  };
  const succeed = (result: unknown): void => {
    try {
      ending.answer = { tag: "ok", val: unary ? answerOf(unary.handler, unary.response, result) : (result as Answer) };
      ending.state = "succeeded";
    } catch (error) {
      fail(error);
    }
  };
  if (type.handler) {
    type.handler.respond(context, command, running).then(succeed, fail);
    return;
  }
  try {
    const method = type.methods.get(command.method);
    if (!method) throw new Rejection(Code.Unimplemented, `${type.service} has no method ${command.method}`);
    const message = method.streamsRequest ? new Requests(method.request) : decodeRequest(method.request, command.payload);
    const reply = handlers[method.handler](context, message);
    if (!method.streamsResponse) unary = method;
    const ended = unary ? Promise.resolve(reply) : streamed(method, reply, context, running);
    ended.then(succeed, fail);
  } catch (error) {
    fail(error);
  }
}

async function streamed({ handler, response }: Method, reply: any, context: ActionContext, running: Loop): Promise<Answer> {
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
