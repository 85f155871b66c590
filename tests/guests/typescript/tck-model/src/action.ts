// The action models.

import { type ActionContext, type ActionReply, type Call, Code, Rejection } from "@stead/sdk";
import { type ActionRequest, type ActionResponse, ActionTwo, type OtherRequest, type ProcessStep } from "./gen/stead/tck/v1/action.js";
import { EventSourcedTwo, type Request, type Response } from "./gen/stead/tck/v1/model.js";

type Made = ActionReply<ActionResponse>;

/** The steps of one response. */
async function follow(ctx: ActionContext, steps: ProcessStep[], made: Made): Promise<Made> {
  for (const { step } of steps) {
    switch (step?.case) {
      case "reply":
        made = { message: step.value.message };
        break;
      case "forward":
        made = ctx.forward(other(step.value.id));
        break;
      case "effect":
        if (step.value.synchronous) ctx.effectSync(other(step.value.id));
        else ctx.effect(other(step.value.id));
        break;
      case "fail":
        throw new Rejection(Code.FailedPrecondition, step.value.message);
      case "call":
        made = { message: (await ctx.call(emit(step.value.id, step.value.value))).message };
        break;
      case "crash":
        throw new Error("as told");
      case "spin":
        // An interpreter takes some hundred times as long for each round as compiled code.
        for (let round = Number(step.value.rounds) / 200; round > 0; round--);
    }
  }
  return made;
}

function stepsOf({ groups }: ActionRequest): ProcessStep[] {
  return groups.flatMap((group) => group.steps);
}

function other(id: string): Call<ActionResponse> {
  return ActionTwo.call({ id });
}

function emit(id: string, value: string): Call<Response> {
  return EventSourcedTwo.call({ id, actions: [{ action: { case: "emit", value: { value } } }] });
}

export class Acting {
  processUnary(ctx: ActionContext, request: ActionRequest) {
    return follow(ctx, stepsOf(request), ctx.nothing());
  }

  async processStreamedIn(ctx: ActionContext, requests: AsyncIterable<ActionRequest>) {
    let made: Made = ctx.nothing();
    for await (const request of requests) made = await follow(ctx, stepsOf(request), made);
    return made;
  }

  async *processStreamedOut(ctx: ActionContext, request: ActionRequest) {
    for (const { steps } of request.groups) yield await follow(ctx, steps, ctx.nothing());
  }

  async *processStreamed(ctx: ActionContext, requests: AsyncIterable<ActionRequest>) {
    for await (const request of requests) yield* this.processStreamedOut(ctx, request);
  }
}

export class Other {
  call(ctx: ActionContext, { id }: OtherRequest) {
    ctx.effectSync(emit(id, "ActionTwo"));
    return {};
  }
}

export class Passing {
  pass(ctx: ActionContext, request: Request) {
    return ctx.forward(EventSourcedTwo.call(request));
  }
}
