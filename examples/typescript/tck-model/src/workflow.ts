// The workflow model: one step after the other.

import { Call, type WorkflowContext } from "@stead/sdk";
import { EventSourcedTwo, type Response } from "./gen/stead/tck/v1/model.js";
import type { Flow } from "./gen/stead/tck/v1/workflow.js";

export class Steps {
  /** Returns the reply of the last step. */
  async run(ctx: WorkflowContext, { steps }: Flow): Promise<Partial<Response>> {
    let last: Partial<Response> = {};
    for (const [number, { id, actions, undo, retries, crash, target }] of steps.entries()) {
      const compensate = EventSourcedTwo.call({ id, actions: undo });
      const two = EventSourcedTwo.call({ id, actions });
      const call = target ? new Call(target.service, target.method, two.payload, two.response) : two;
      last = await ctx.step(`step ${number}`, call, { retries, pause: 50, compensate });
      if (crash) throw new Error("as told");
    }
    return last;
  }
}
