import { AsyncLocalStorage, AsyncResource } from "node:async_hooks";
import { EventEmitter } from "node:events";

const storage = new AsyncLocalStorage();
const store = () => storage.getStore();
const later = (schedule) => new Promise((resolve) => schedule(() => resolve(store())));

export async function storesFollowInterleavedWork() {
  const shared = later(setTimeout);
  async function* generated() {
    await shared;
    yield store();
  }
  const work = async () => [
    await shared.then(store),
    await Promise.reject(new Error()).catch(store),
    await { then: (resolve) => resolve(store()) },
    await shared.then(() => ({ then: (resolve) => resolve(store()) })),
    (await generated().next()).value,
    await Promise.all([setTimeout, setImmediate, queueMicrotask, process.nextTick].map(later)),
    store(),
  ];
  return [await Promise.all([storage.run("a", work), work(), storage.run("b", work)]), store()];
}

export function storesNestAndEnd() {
  const other = new AsyncLocalStorage();
  return storage.run("outer", async () => {
    const both = await other.run("other", () => later(setTimeout).then(() => [store(), other.getStore()]));
    try {
      storage.run("failing", JSON.parse, "{");
    } catch {
      both.push(store());
    }
    const entered = await Promise.resolve().then(() => {
      storage.enterWith("entered");
      return later(setTimeout);
    });
    const disabled = other.run("other", () => (other.disable(), other.getStore()));
    return [both, storage.exit(store), entered, disabled, store()];
  });
}

export function boundCallbacksKeepTheirStores() {
  const emitter = new EventEmitter();
  const seen = [];
  function listener(value) {
    seen.push([store(), value, this === emitter]);
  }
  const [snapshot, resource] = storage.run("bound", () => {
    for (const callback of [listener, AsyncLocalStorage.bind(listener), AsyncResource.bind(listener)]) emitter.on("event", callback);
    return [AsyncLocalStorage.snapshot(), new AsyncResource("test")];
  });
  storage.run("emitting", () => {
    emitter.emit("event", 1);
    snapshot(listener, 2);
    resource.runInAsyncScope(listener, emitter, 3);
  });
  return [seen, resource.bind(listener).length];
}
