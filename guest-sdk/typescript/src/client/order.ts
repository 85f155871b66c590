// The order of a client's commands to one entity. Any attempt may fail after a later one has arrived, so a command is sent only
// when those before it have ended.

import { Code, ConnectError } from "@connectrpc/connect";
import type { Call } from "../call.js";
import { keyOf, orderedMethods } from "../protobuf/service.js";
import { linked, sleep, until } from "./signals.js";

/** After this wait the client asks whether the service has entities at all. An action's request may have a key too. */
const ASK_AFTER_MS = 250;

type Command = Pick<Call, "service" | "method" | "payload">;

interface Line {
  /** Resolves when the newest command and all before it have ended. */
  last: Promise<unknown>;
  /** When a command last succeeded. */
  movedAt: number;
}

export class CommandOrder {
  /** By entity, while it has commands. */
  private readonly lines = new Map<string, Line>();

  constructor(private readonly isRepeatable: (call: Command, signal: AbortSignal) => Promise<boolean | undefined>) {}

  /** `deadline` gets the time at which the line last moved, and `send` gets its result. */
  async run<T>(call: Command, signal: AbortSignal, deadline: (movedAt: number) => number, send: (deadline: number) => Promise<T>): Promise<T> {
    const method = orderedMethods.get(`${call.service}/${call.method}`);
    if (!method) return send(deadline(0));
    const entity = JSON.stringify([call.service, ...keyOf(method, call.payload).map(([, part]) => part)]);
    const before = this.lines.get(entity)?.last;
    const line = this.lines.get(entity) ?? { last: Promise.resolve(), movedAt: 0 };
    const result = (async (): Promise<T> => {
      if (before) await wait(before, signal, () => deadline(line.movedAt));
      const response = await send(deadline(line.movedAt));
      line.movedAt = Date.now();
      return response;
    })();
    const held = this.hold(call, result, () => line.last !== last);
    const last: Promise<void> = Promise.all([before, held]).then(() => {
      if (line.last === last) this.lines.delete(entity);
    });
    line.last = last;
    this.lines.set(entity, line);
    return result;
  }

  /** Lasts as long as the call, unless others wait and the call turns out to have no retries. */
  private async hold(call: Command, result: Promise<unknown>, hasFollower: () => boolean): Promise<void> {
    const running = new AbortController();
    const ended = result.catch(() => undefined).then(() => running.abort());
    try {
      do await sleep(running.signal, ASK_AFTER_MS);
      while (!hasFollower());
      if ((await this.isRepeatable(call, running.signal)) === false) return;
    } catch {
      // The call has ended meanwhile.
    }
    await ended;
  }
}

async function wait(before: Promise<unknown>, parent: AbortSignal, deadline: () => number): Promise<void> {
  const waiting = linked(parent);
  const expire = async (): Promise<never> => {
    while (Date.now() < deadline()) await sleep(waiting.signal, deadline() - Date.now());
    throw new ConnectError("the command was not sent, because an earlier one to its entity has not ended", Code.DeadlineExceeded);
  };
  try {
    await until(parent, Promise.race([before, expire()]));
  } catch (error) {
    throw ConnectError.from(error, Code.Canceled);
  } finally {
    waiting.abort();
  }
}
