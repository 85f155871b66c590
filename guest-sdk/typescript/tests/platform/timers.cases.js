// Timers in an action. Delays differ by enough that a busy Node keeps their order.

const sleep = (ms, value) => new Promise((resolve) => setTimeout(resolve, ms, value));

export async function microtasksRunBetweenTimersOfTheSameTime() {
  const seen = [];
  for (const name of ["a", "b"]) {
    setTimeout(() => {
      seen.push(name);
      void Promise.resolve().then(() => seen.push(`after ${name}`));
    }, 5);
  }
  queueMicrotask(() => seen.push("microtask"));
  await sleep(5);
  return seen;
}

export async function anImmediateComesBeforeATimeoutOfTheSameCallback() {
  await sleep(1);
  const seen = [];
  setImmediate((...values) => seen.push(values), 1, 2);
  await sleep(0);
  return seen;
}

export async function clearedTimersDoNotFire() {
  const seen = [];
  const see = (name) => seen.push(name);
  clearTimeout(setTimeout(see, 1, "object"));
  clearTimeout(Number(setTimeout(see, 1, "number")));
  clearInterval(setTimeout(see, 1, "as an interval"));
  clearImmediate(setImmediate(see, "immediate"));
  setTimeout(see, 1, "closed").close().refresh();
  clearTimeout(undefined);
  const later = [];
  setTimeout(() => clearTimeout(later[0]), 3);
  later.push(setTimeout(see, 3, "by another"));
  await sleep(3);
  return seen;
}

export function anIntervalRepeatsUntilItIsCleared() {
  return new Promise((resolve) => {
    let count = 0;
    const interval = setInterval(function () {
      if (++count < 3) return;
      clearInterval(interval);
      resolve(sleep(10, this === interval).then((isThis) => [count, isThis]));
    }, 2);
  });
}

export function aTimerThatHasFiredCanBeRefreshed() {
  return new Promise((resolve) => {
    let count = 0;
    const timer = setTimeout(() => (++count < 2 ? timer.refresh() : resolve([timer.hasRef(), timer.unref().hasRef(), timer.ref() === timer])), 2);
  });
}

export async function oddDelaysAreOneMillisecond() {
  const seen = [];
  for (const delay of [undefined, null, 0, "1", 1.9]) setTimeout(() => seen.push(String(delay)), delay);
  await sleep(1);
  return seen;
}

export const theShorterOneWinsARace = () => Promise.race([sleep(900, "slow"), sleep(5, "fast")]);

export async function immediatesDoNotStarveTimers() {
  let hasFired = false;
  setTimeout(() => (hasFired = true), 5);
  while (!hasFired) await new Promise(setImmediate);
  return hasFired;
}

export const aTextAsCallbackThrows = () => setTimeout("1 + 1", 1);
