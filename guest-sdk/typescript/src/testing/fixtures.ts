// Journals of a host under test, as `stead fixtures` writes them: a file for each entity.

import { fail } from "node:assert";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { inspect, isDeepStrictEqual } from "node:util";
import type { Message } from "../contract.js";
import { type Registered, registeredFor } from "../functions.js";
import type { EventSourcedEntity } from "../instance/event-sourced.js";
import { readText } from "../text-file.js";
import { type Class, decode, picture, Scenario } from "./entities.js";
import { type TimedEvent, withEventTimes } from "./event-time.js";

interface Stored {
  type: string;
  /** In base64. */
  data: string;
}

/** An event, or a snapshot after this event. */
type Numbered = Stored & { seq: number; time?: string | null };

interface Fixture {
  journal: string;
  id: string;
  events: Numbered[];
  /** The newest of the host. */
  snapshot?: Numbered | null;
  /** What the live code made of the events. */
  state?: Stored | null;
}

/**
 * The entities whose journals are in a folder, by their ids. `stead fixtures SERVICE --out DIR` writes it.
 *
 *     test("stored carts can be read", () => {
 *       fixtures(Cart, "tests/fixtures");
 *     });
 *
 * For each entity, these have to give the same state: all events; a snapshot in the middle and the events after it; the host's own
 * snapshot, if there is one that `restore` can read, and the events after it; and the code that was live when the files were
 * written, unless `otherStates` says that this code makes another state of the events. An error names the file, and the event with
 * its number and type.
 */
export function fixtures<C extends Class>(
  entity: C,
  folder: string,
  { otherStates = false }: { otherStates?: boolean } = {},
): Map<string, Scenario<C>> {
  const found = new Map<string, Scenario<C>>();
  const faults: string[] = [];
  for (const file of files(folder)) {
    try {
      const fixture: Fixture = JSON.parse(readText(file));
      const events = read(entity, fixture, otherStates);
      found.set(fixture.id, new Scenario(entity, fixture.id, events));
    } catch (error) {
      faults.push(`${file}: ${reason(error)}`);
    }
  }
  if (faults.length > 0) fail(faults.join("\n"));
  return found;
}

/** In the order of their names. */
function files(dir: string): string[] {
  const word = /^[\w./-]+$/.test(dir) ? dir : `'${dir.replaceAll("'", "'\\''")}'`;
  const hint = `\`stead fixtures SERVICE --out ${word}\` writes them`;
  let names: string[];
  try {
    names = readdirSync(dir).filter((name) => name.endsWith(".json"));
  } catch (error) {
    fail(`the fixtures in ${dir} cannot be read: ${reason(error)}; ${hint}`);
  }
  if (names.length === 0) fail(`${dir} has no fixtures; ${hint}`);
  return names.sort().map((name) => join(dir, name));
}

/** The events, after they have passed all checks. */
function read(code: Class, { journal, id, events, snapshot, state }: Fixture, otherStates: boolean): Message[] {
  if (typeof journal !== "string" || typeof id !== "string" || !Array.isArray(events)) throw "it has no `journal`, `id` and `events`, so it is not a fixture";
  const registered = registeredFor(code).find(({ description }) => description.journalName === journal);
  if (!registered?.create) throw `it is from the journal ${journal}, which ${code.name} does not have`;
  const create = () => withEventTimes(registered.create!(id) as EventSourcedEntity, { nowMs: 0 });
  const restored = (snapshot: Message) => {
    const entity = create();
    entity.restore(snapshot);
    return entity;
  };

  const middle = Math.floor(events.length / 2);
  const whole = fold(create(), events.slice(0, middle));
  const own = whole.snapshot();
  fold(whole, events.slice(middle));
  const same = (entity: EventSourcedEntity) => isDeepStrictEqual(picture(entity), picture(whole));

  if (own && !same(fold(restored(own), events.slice(middle)))) {
    throw `a snapshot after ${middle} of ${events.length} events, and the others after it, give another state than all events`;
  }
  // The host applies all events if the snapshot cannot be read.
  const old = snapshot && attempt(() => restored(message(snapshot)));
  if (old && !same(fold(old, events.filter(({ seq }) => seq > snapshot.seq)))) {
    throw `the host's snapshot after event ${snapshot.seq}, and the events after it, give another state than all events: have \`restore\` refuse it, or read it as it was meant`;
  }
  const now = whole.snapshot();
  if (state && now && !otherStates) compare(registered, message(state), now);
  return events.map(timed);
}

function compare({ types }: Registered, old: Message, now: Message): void {
  const [was, is] = [decode(types, old), decode(types, now)];
  if (isDeepStrictEqual(was, is)) return;
  const text = (value: object) => inspect(value, { depth: null, breakLength: Infinity });
  throw `the state is ${text(is)}, and was ${text(was)} with the live code; if that is intended, use \`{ otherStates: true }\``;
}

/** Applies events, and names the one that cannot be read. */
function fold(entity: EventSourcedEntity, events: readonly Numbered[]): EventSourcedEntity {
  for (const event of events) {
    try {
      entity.apply([timed(event)]);
    } catch (error) {
      throw `event ${event.seq} (${event.type}): ${reason(error)}`;
    }
  }
  return entity;
}

function timed(event: Numbered): TimedEvent {
  return { ...message(event), atMs: event.time ? Date.parse(event.time) : 0 };
}

function message({ type, data }: Stored): Message {
  // Of its own, because a Buffer is a part of a larger one.
  return { typeName: type, data: new Uint8Array(Buffer.from(data, "base64")) };
}

function attempt<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}

/** The SDK throws strings where the contract has them. */
function reason(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
