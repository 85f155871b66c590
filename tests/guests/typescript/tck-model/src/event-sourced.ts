// The event-sourced model: its state is a string, to which events append.

import { type Call, Code, type Context, type Events, Rejection } from "@stead/sdk";
import { Relay } from "./gen/stead/tck/v1/action.js";
import {
  EventSourcedConfigured,
  EventSourcedModel,
  EventSourcedTwo,
  Persisted,
  type Request,
  type RequestAction,
  type Response,
  type SetTimer,
  type State,
} from "./gen/stead/tck/v1/model.js";

export type Event = Events<typeof Persisted>;

/** The call that a timer of the service makes. */
type Wake = (request: Request) => Call<Response>;

abstract class Model {
  private text = "";

  protected run(ctx: Context<Event>, request: Request, wake: Wake) {
    let forward: Call<Response> | undefined;
    for (const { action } of request.actions) {
      switch (action?.case) {
        case "emit":
          ctx.emit(Persisted({ value: action.value.value }));
          break;
        case "fail":
          throw new Rejection(Code.FailedPrecondition, action.value.message);
        case "forward": {
          const { id, actions, inACircle, throughAnAction } = action.value;
          forward = two(id, inACircle ? request.actions : actions, throughAnAction);
          break;
        }
        case "effect": {
          const { id, actions, synchronous, throughAnAction } = action.value;
          const call = two(id, actions, throughAnAction);
          if (synchronous) ctx.effectSync(call);
          else ctx.effect(call);
          break;
        }
        case "together":
          ctx.together(two(action.value.id, action.value.actions, false));
          break;
        case "setTimer":
          setTimer(ctx, action.value, wake);
          break;
        case "cancelTimer":
          ctx.cancelTimer(action.value.name);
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
        case "crash": {
          const { unless } = action.value;
          if (!unless || !this.text.includes(unless)) throw new Error("as told");
        }
      }
    }
    return forward ? ctx.forward(forward) : () => ({ message: this.text });
  }

  apply({ value }: Event) {
    this.text += stamped(value);
  }

  snapshot() {
    return { value: this.text };
  }

  restore({ value }: State) {
    this.text = value;
  }
}

function two(id: string, actions: RequestAction[], throughAnAction: boolean): Call<Response> {
  return throughAnAction ? Relay.pass({ id, actions }) : EventSourcedTwo.call({ id, actions });
}

function setTimer(ctx: Context<Event>, { name, afterMs, atMs, everyMs, actions }: SetTimer, wake: Wake) {
  const repeated = everyMs > 0n ? { every: Number(everyMs) } : {};
  const due = atMs > 0n ? { at: new Date(Number(atMs)) } : { after: Number(afterMs || everyMs) };
  ctx.timer(name, { ...due, ...repeated }, wake({ id: ctx.entityId, actions }));
}

export class First extends Model {
  process(ctx: Context<Event>, request: Request) {
    return this.run(ctx, request, EventSourcedModel.wake);
  }

  wake(ctx: Context<Event>, request: Request) {
    return this.run(ctx, request, EventSourcedModel.wake);
  }
}

export class Two extends Model {
  call(ctx: Context<Event>, request: Request) {
    return this.run(ctx, request, EventSourcedTwo.call);
  }
}

export class Configured extends Model {
  call(ctx: Context<Event>, request: Request) {
    return this.run(ctx, request, EventSourcedConfigured.call);
  }
}

/** The value "now" stands for the time of its event. */
export function stamped(value: string): string {
  return value === "now" ? `${Date.now()} ` : value;
}
