// `node:async_hooks`. The engine cannot carry a context across `await`, so a storage can be made, but not entered.

import { missing } from "./missing.js";

const refuse = (method: string): never => missing(`AsyncLocalStorage.${method}`, "pass the value as an argument")();

export class AsyncLocalStorage {
  getStore(): undefined {}

  disable(): void {}

  run(): never {
    return refuse("run");
  }

  enterWith(): never {
    return refuse("enterWith");
  }
}

/** With no context to restore, it only calls. */
export class AsyncResource {
  static bind<F extends (...values: unknown[]) => unknown>(run: F, _type?: string, self?: unknown): F {
    return self === undefined ? run : (run.bind(self) as F);
  }

  bind<F extends (...values: unknown[]) => unknown>(run: F, self?: unknown): F {
    return AsyncResource.bind(run, undefined, self);
  }

  runInAsyncScope(run: (...values: unknown[]) => unknown, self?: unknown, ...values: unknown[]): unknown {
    return run.apply(self, values);
  }

  emitDestroy(): this {
    return this;
  }
}

export default { AsyncLocalStorage, AsyncResource };
