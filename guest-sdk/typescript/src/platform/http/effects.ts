// A handler's effects go to the host before the handler waits or crashes, because the host may end it before its conclusion.

import { CommandContext } from "../../context.js";
import { NONE } from "../../contract.js";
import type { Loop, Steps } from "../../loop.js";
import { Task } from "../../loop/task.js";

/** The host takes messages in order, so the last one stands for all. */
const lastSent = new WeakMap<Loop, Task>();

/** The host calls the effects of a message without an answer, also after the response or without a client. */
export function sendEffects(context: CommandContext, running: Loop): void {
  const effects = CommandContext.effects(context);
  if (effects.length === 0) return;
  const task = new Task("always");
  // So no race overtakes it.
  task.isAwaited = false;
  // The host logs an effect that it drops, and fails the response.
  task.promise.catch(() => {});
  running.start(task, () => running.host.startSend({ answer: NONE, effects }));
  if (task.number === 0) CommandContext.restore(context, effects);
  else lastSent.set(running, task);
}

/** After a crash: waits until the host has all effects, and runs no more of the handler's code. */
export function* saveEffects(context: CommandContext, running: Loop): Steps<void> {
  sendEffects(context, running);
  const task = lastSent.get(running);
  if (task && running.has(task)) while ((yield Infinity)?.task !== task.number);
}
