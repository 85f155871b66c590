// The workflow model: one step after the other.

import { Call, type WorkflowContext } from "@stead/sdk";
import { EventSourcedTwo, type Response } from "./gen/stead/tck/v1/model.js";
import { type Flow, FlowModel, type FlowStep } from "./gen/stead/tck/v1/workflow.js";

export class Steps {
  /** Returns the reply of the last step. */
  async run(ctx: WorkflowContext, { id, steps }: Flow): Promise<Partial<Response>> {
    let last: Partial<Response> = {};
    for (const [number, step] of steps.entries()) {
      if (step.commit) ctx.commit();
      for (let left = step.rounds || 1; left > 0; left--) {
        if (step.signal) await ctx.signal(FlowModel.nudge);
        last = await round(ctx, `step ${number}`, step);
      }
      if (step.crash) throw new Error("as told");
      if (step.anew) return ctx.continueAsNew({ id, steps: steps.slice(number + 1) });
    }
    return last;
  }
}

async function round(ctx: WorkflowContext, name: string, step: FlowStep): Promise<Partial<Response>> {
  const { id, actions, undo, retries, pauseMs, target, width, limited } = step;
  const options = { retries, pause: pauseMs || 50, compensate: EventSourcedTwo.call({ id, actions: undo }) };
  const two = EventSourcedTwo.call({ id, actions });
  const call = target ? new Call(target.service, target.method, two.payload, two.response) : two;
  const all = Promise.all(Array.from({ length: width || 1 }, () => ctx.step(name, call, options)));
  const replies = await (limited ? Promise.race([all, ctx.sleep(3_600_000)]) : all);
  return replies?.at(-1) ?? {};
}
