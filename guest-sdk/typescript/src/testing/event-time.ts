// Has Node's clock show the time of each event, as the engine does on a host.

import { withClock } from "../ambient.js";
import type { Message } from "../contract.js";
import type { EventSourcedEntity } from "../instance/event-sourced.js";

/** An event of the running command has no time yet. */
export type TimedEvent = Message & { atMs?: number };

export function storedAt(atMs: number, events: readonly Message[]): TimedEvent[] {
  return events.map((event) => ({ ...event, atMs }));
}

export function withEventTimes(entity: EventSourcedEntity, command: { readonly nowMs: number }): EventSourcedEntity {
  const apply = entity.apply.bind(entity);
  entity.apply = (events: readonly TimedEvent[]) => {
    withClock(command.nowMs, (clock) => {
      for (const event of events) {
        clock.nowMs = event.atMs ?? command.nowMs;
        apply([event]);
      }
    });
  };
  return entity;
}
