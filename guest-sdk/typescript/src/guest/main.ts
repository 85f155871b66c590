// Connects the registered functions to the engine. The build evaluates the bundle that this is a part of, and each instance
// begins with the memory that results.

import type { ActionType } from "../action.js";
import type { Command, Conclusion } from "../contract.js";
import { withEventTypes } from "../event-types.js";
import { prepareMessages, type Registered } from "../functions.js";
import { type Host, useHost } from "../host.js";
import type { Entity } from "../instance/entity.js";
import { EventSourcedEntity } from "../instance/event-sourced.js";
import { runLate } from "../instance/late.js";
import { type Steps, STUCK } from "../loop.js";
import { Rejection, toRecord } from "../rejection.js";
import { updateRow } from "../view.js";
import { describe } from "./console.js";
import { built, engine } from "./engine.js";
import { printSlips } from "./slips.js";

/** The code may replace `Date.now`. The entry of a bundle imports this file before it. */
const NOW = Date.now;

export function serve(functions: Registered | readonly Registered[]): void {
  const list = [functions].flat() as Registered[];
  if (list.length === 0 || list.some((entry) => !entry?.description)) {
    throw new TypeError("the entry's default export has to be a function or a list: export default eventSourced(Cart, { .. }). An object with a method fetch is an HTTP handler");
  }
  const byService = new Map(list.map((entry) => [entry.description.service, entry]));
  list.forEach(prepareMessages);
  const seen = <F extends (...values: never[]) => unknown>(name: string, method: string, run: F) => {
    const refuse = () => {
      throw new Error(`write out the call of \`ctx.${method}(..)\`: the build looks for it`);
    };
    return built.unused.includes(name) ? (refuse as never as F) : run;
  };
  // What the code has begun while it was loaded belongs to the load.
  engine.runJobs();
  const host: Host = {
    ...engine.host,
    loop: undefined,
    now: NOW,
    startFetch: seen("http", "fetch", engine.host.startFetch),
    readSecret: seen("secrets", "secret", engine.host.readSecret),
    addHeader: seen("response", "header", engine.host.addHeader),
    addTrailer: seen("response", "trailer", engine.host.addTrailer),
  };
  useHost(host);

  const actions = new Map<string, object>();
  engine.exports = {
    describe: () => ({ fileDescriptorSet: withEventTypes(built.descriptors, list), entityTypes: list.map((entry) => entry.description), sdk: built.sdk }),
    create(service, id) {
      const { create, description } = byService.get(service)!;
      return description.kind === "workflow" ? synchronous(create!(id)) : create!(id);
    },
    action(service, command) {
      const type = byService.get(service)!.action!;
      let handlers = actions.get(service);
      // An instance that has run an action runs nothing else.
      if (actions.size === 0) type.runner.watchRaces(() => host.loop);
      if (!handlers) actions.set(service, (handlers = new type.make()));
      return act(host, type, handlers, command);
    },
    view: (service, id, row, events) => updateRow(byService.get(service)!.view!, id, row, events, engine.beginEvent),
    replicated: (service, id, command) => byService.get(service)!.replicated!.handle(id, command),
    watchSlips: printSlips,
    rejection: (error) => (error instanceof Rejection ? toRecord(error) : null),
    late(command, entity, thrown) {
      // The error of a crash explains more.
      if (thrown.some((error) => !(error instanceof Rejection))) return;
      runLate(command, entity instanceof EventSourcedEntity ? entity.state : undefined, () => {
        engine.runJobs();
        return engine.takeUnhandled().map(([, reason]) => reason);
      });
    },
    unhandled,
    report: (error) => engine.printError(`${describe(error, built.positions)}\n`),
  };
}

function synchronous(workflow: Entity): Entity {
  return {
    restore: (state) => workflow.restore(state),
    apply: (events) => finished(workflow.apply(events)),
    handle: (command) => finished(workflow.handle(command)),
    snapshot: () => workflow.snapshot(),
  };
}

/** Runs a generator whose steps let the code of a workflow go on until it waits for something. */
function finished<T>(result: T | Generator<void, T>): T {
  if (typeof result !== "object" || result === null || !("next" in result)) return result as T;
  let step = result.next();
  while (!step.done) {
    engine.runJobs();
    step = result.next(engine.takeUnhandled());
  }
  return step.value;
}

function unhandled(reason: unknown): void {
  engine.printError(`Unhandled rejection of a promise that nobody awaits: ${describe(reason, built.positions)}\n`);
}

function reportUnhandled(): void {
  const rejected = engine.takeUnhandled();
  // Even an empty list would get an iterator.
  if (rejected.length > 0) for (const [, reason] of rejected) unhandled(reason);
}

/** Drives the event loop of one call. After a crash the instance is not used again. */
function act(host: Host, type: ActionType, handlers: object, command: Command): Conclusion {
  const running = (host.loop = new type.runner.Loop(host));
  const steps = type.runner.handleCall(running, type, handlers, command);
  let step = steps.next();
  while (!step.done) {
    const timeout = step.value;
    if (timeout === undefined) {
      step = afterJobs(steps);
      continue;
    }
    // The call may be ended where it waits.
    reportUnhandled();
    if (timeout === STUCK) throw new Error(`${command.method} awaits something that never comes: no call, request, stream or timer of it is pending`);
    step = steps.next(engine.wait(timeout === Infinity ? null : timeout));
  }
  const wasBusy = running.isBusy;
  const cancelled = running.close();
  if (wasBusy) {
    for (const what of cancelled) engine.printError(`${command.method} has ended, so ${what} was cancelled: await it, or use ctx.effect\n`);
    reportUnhandled();
    engine.runJobs();
    // These are the cancellations.
    engine.takeUnhandled();
    if (running.hasLeftWork) discard(host);
  }
  host.loop = undefined;
  return step.value;
}

/** A callback of `queueMicrotask` may throw. The call still has to deal with its effects. */
function afterJobs(steps: Steps<Conclusion>): IteratorResult<number | undefined, Conclusion> {
  try {
    engine.runJobs();
  } catch (error) {
    return steps.throw(error);
  }
  return steps.next();
}

/** The host does not use an instance again that leaves it a task. */
function discard(host: Host): void {
  try {
    host.startSleep(0n);
  } catch {
    // It has too many already.
  }
}
