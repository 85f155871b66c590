// Replaces the inner loop of the package `bcryptjs`: see `build/passwords.ts`.

import { call } from "../crypto/library.js";

type Done = (error: unknown, digest?: Uint8Array) => void;

export function crypt(key: number[], salt: number[], cost: number, done?: Done, progress?: (part: number) => void): Uint8Array | undefined {
  const run = (): Uint8Array => call("bcrypt", Uint8Array.from(key), Uint8Array.from(salt), cost);
  if (!done) return run();
  const finish = (digest: Uint8Array): void => {
    progress?.(1);
    done(null, digest);
  };
  void Promise.resolve().then(run).then(finish, done);
  return undefined;
}
