// The host gets a copy of each effect of an action at once, because no code runs after a call has exceeded a limit.

import type { Effect } from "./contract.js";
import { hasHost, host } from "./host.js";
import { HOST } from "./user-call.js";

/** An older host takes an announcement for a call. */
let isUnderstood = true;

export function announce({ call, synchronous }: Effect): void {
  if (!isUnderstood || !hasHost() || !host().loop) return;
  const method = `${synchronous ? "EffectSync" : "Effect"}/${call.service}/${call.method}`;
  try {
    const task = host().startCall({ service: HOST, method, payload: call.payload, metadata: call.metadata });
    isUnderstood = task === 0;
    if (!isUnderstood) host().cancelTask(task);
  } catch {
    // The effect is too large, which the host reports when it gets the effect itself.
  }
}
