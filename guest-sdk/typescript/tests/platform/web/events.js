import { attempt } from "./helpers.js";

export function listenersRunInOrderAndOnce() {
  const [target, seen, controller] = [new EventTarget(), [], new AbortController()];
  const plain = function (event) {
    seen.push(["plain", this === target, event.target === target, event.currentTarget === target, event.eventPhase]);
  };
  target.addEventListener("a", plain);
  target.addEventListener("a", plain);
  target.addEventListener("a", () => seen.push("once"), { once: true });
  target.addEventListener("a", { handleEvent: ({ detail }) => seen.push(detail) });
  target.addEventListener("a", () => seen.push("signal"), { signal: controller.signal });
  target.addEventListener("b", () => seen.push("other"));
  target.dispatchEvent(new CustomEvent("a", { detail: 1 }));
  controller.abort();
  target.removeEventListener("a", plain);
  target.dispatchEvent(new CustomEvent("a"));
  return seen;
}

export const eventsAreCancelledAndStopped = () =>
  [true, false].map((cancelable) => {
    const [target, event] = [new EventTarget(), new Event("a", { cancelable, bubbles: 1 })];
    let isReached = false;
    target.addEventListener("a", () => (event.preventDefault(), event.stopImmediatePropagation()));
    target.addEventListener("a", () => (isReached = true));
    return [target.dispatchEvent(event), event.defaultPrevented, isReached, event.bubbles, event.isTrusted, event.currentTarget, event.eventPhase];
  });

export const badUsesOfEventsAreRefused = () =>
  [
    () => new Event(),
    () => new Event("a", 1),
    () => new EventTarget().dispatchEvent({ type: "a" }),
    () => new EventTarget().addEventListener("a"),
    () => new EventTarget().addEventListener("a", 1),
    () => new AbortSignal(),
    () => AbortSignal.any([1]),
    () => AbortSignal.timeout(-1),
    () => AbortSignal.timeout("1"),
  ].map(attempt);

export function aSignalIsAbortedOnce() {
  const [controller, seen] = [new AbortController(), []];
  const { signal } = controller;
  signal.onabort = () => seen.push("replaced");
  signal.onabort = (event) => seen.push([event.type, event.isTrusted, signal.aborted]);
  signal.throwIfAborted();
  controller.abort();
  controller.abort("again");
  const { name, message, code } = signal.reason;
  return [seen, name, message, code, signal.reason instanceof DOMException, attempt(() => signal.throwIfAborted()), AbortSignal.abort(null).reason];
}

export function anyFollowsTheFirstSignal() {
  const [one, other, seen] = [new AbortController(), new AbortController(), []];
  // Nothing but its listener refers to this signal.
  AbortSignal.any([AbortSignal.any([one.signal]), other.signal]).addEventListener("abort", ({ target }) => seen.push(target.reason));
  for (let count = 0; count < 100; count++) AbortSignal.any([one.signal]);
  one.abort("one");
  other.abort("other");
  return [seen, AbortSignal.any([other.signal, one.signal]).reason, AbortSignal.any([]).aborted];
}

export const domExceptionsHaveNamesAndCauses = () =>
  [new DOMException(), new DOMException("m", "TimeoutError"), new DOMException("m", { name: "AbortError", cause: 1 }), new (class extends DOMException {})("m", "Own")].map(
    (error) => [error.name, error.message, error.code, error.cause, error instanceof Error, error instanceof DOMException, String(error), DOMException.ABORT_ERR],
  );

export function aMessageEventHasItsFields() {
  const { data, origin, lastEventId, source, ports } = new MessageEvent("message", { data: { a: 1 }, lastEventId: 7 });
  return [data, origin, lastEventId, source, ports];
}

export function marksAreMeasured() {
  performance.mark("a", { startTime: 5, detail: { x: 1 } });
  performance.mark("b", { startTime: 12 });
  performance.measure("ab", "a", "b");
  performance.measure("to b", { end: "b", duration: 2 });
  const entries = ["mark", "measure"].flatMap((type) => performance.getEntriesByType(type)).map((entry) => [entry.name, entry.startTime, entry.duration, entry.detail]);
  performance.clearMarks();
  return [entries, attempt(() => performance.measure("x", "a")), typeof performance.now(), typeof performance.timeOrigin];
}

export async function microtasksRunInOrder() {
  const seen = [];
  queueMicrotask(() => seen.push(1));
  await Promise.resolve().then(() => seen.push(2));
  return [seen, attempt(() => queueMicrotask(1))];
}

export async function portsDeliverClonesInOrder() {
  const [outer, inner] = [new MessageChannel(), new MessageChannel()];
  const seen = [];
  const sent = { n: 1 };
  outer.port1.postMessage(sent);
  sent.n = 2;
  outer.port1.postMessage("port", [inner.port2]);
  inner.port1.postMessage("through");
  await new Promise((resolve) => {
    outer.port2.onmessage = ({ data, ports: [port] }) => {
      seen.push(data);
      if (port) port.onmessage = (event) => resolve(seen.push(event.data));
    };
  });
  for (const { port1 } of [outer, inner]) port1.close();
  return seen;
}

export async function aTimeoutAbortsItsSignal() {
  const signal = AbortSignal.timeout(1);
  await new Promise((resolve) => setTimeout(resolve, 20));
  return [signal.aborted, signal.reason.name];
}
