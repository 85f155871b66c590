// The value model: its state is a string.

import { type Call, Code, Rejection, type ValueContext } from "@stead/sdk";
import {
  type ValueRequest,
  type ValueRequestAction,
  type ValueResponse,
  type ValueState,
  ValueEntityTwo,
} from "./gen/stead/tck/v1/value.js";

function run(ctx: ValueContext<ValueState>, request: ValueRequest) {
  let forward: Call<ValueResponse> | undefined;
  for (const { action } of request.actions) {
    switch (action?.case) {
      case "update":
        ctx.update({ value: action.value.value });
        break;
      case "delete":
        ctx.delete();
        break;
      case "erase":
        ctx.erase();
        break;
      case "expireAfter":
        ctx.expireAfter(Number(action.value.ms));
        break;
      case "neverExpire":
        ctx.neverExpire();
        break;
      case "fail":
        throw new Rejection(Code.FailedPrecondition, action.value.message);
      case "forward":
        forward = two(action.value.id, action.value.actions);
        break;
      case "effect": {
        const call = two(action.value.id, action.value.actions);
        if (action.value.synchronous) ctx.effectSync(call);
        else ctx.effect(call);
      }
    }
  }
  return forward ? ctx.forward(forward) : { message: ctx.state?.value ?? "" };
}

function two(id: string, actions: ValueRequestAction[]): Call<ValueResponse> {
  return ValueEntityTwo.call({ id, actions });
}

/** One class serves all three services. */
export class Text {
  process(ctx: ValueContext<ValueState>, request: ValueRequest) {
    return run(ctx, request);
  }

  call(ctx: ValueContext<ValueState>, request: ValueRequest) {
    return run(ctx, request);
  }
}
