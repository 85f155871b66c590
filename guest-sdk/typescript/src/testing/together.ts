// Atomic commands under test, with the rules and errors of a host.

import type { Outcome, Target } from "../contract.js";
import { descriptionOf, type Registered } from "../functions.js";
import { ERASE } from "../lifetime.js";
import { methodsOf } from "../protobuf/service.js";
import type { Method } from "../protobuf/types.js";
import { Code, fromRecord, Rejection } from "../rejection.js";
import { keyOf } from "./fakes.js";
import type { Happened } from "./outcome.js";
import { orderAmong } from "./schedule.js";

const CALLS_MAX = 128;
const CALL_BYTES_MAX = 4 << 20;
const ID_BYTES_MAX = 1024;

/** A command that has run. A rejected one has no outcome. */
export interface Turn {
  happened: Happened;
  handled?: Outcome;
}

interface Named {
  registered: Registered;
  id: string;
}

export interface Participant extends Named {
  /** Returns a function that undoes the later commands. */
  save(): () => void;
  /** Tells the entity of the connections that its calls have ended. */
  runCloses(): void;
  call(method: Method, target: Target, nowMs: number): Turn;
}

/** Runs the calls of the home's command. If it throws, no participant has changed. */
export function runTogether(home: Named, { together = [], timers, nowMs }: Happened, participants: readonly Participant[]): void {
  checkLimits(home, together);
  if (orderAmong(timers) === ERASE) refuse(home, "a command that uses together cannot erase its entity; erase it with another command");
  const calls = together.flatMap((target) => routed(home, target, participants));
  const undos = calls.map(({ participant }) => participant.save());
  const deleted = new Set<Participant>();
  try {
    for (const { participant, method, target } of calls) {
      if (deleted.has(participant)) refuse(participant, "a call in together cannot follow the deletion of its entity; put the deletion last");
      const { happened, handled } = participant.call(method, target, nowMs);
      checkParticipant(participant, happened);
      if (handled?.stateChange.tag === "delete") deleted.add(participant);
    }
  } catch (error) {
    for (const undo of undos) undo();
    throw error;
  }
}

function checkLimits(home: Named, calls: readonly Target[]): void {
  const parts = calls.flatMap(({ service, method, payload, metadata }) => [service, method, payload, ...metadata.map(({ name, value }) => name + value)]);
  const bytes = parts.reduce((sum, part) => sum + Buffer.byteLength(part), 0);
  for (const [found, what, max] of [[calls.length, "calls", CALLS_MAX], [bytes, "bytes of calls", CALL_BYTES_MAX]] as const) {
    if (found > max) refuse(home, `the command has ${found} ${what} in together; the limit is ${max}. Split it, or use a workflow`);
  }
}

/** Empty if the test has given no participant at all, or the call's service is of another module. */
function routed(home: Named, target: Target, participants: readonly Participant[]): { participant: Participant; method: Method; target: Target }[] {
  const kind = descriptionOf(target.service)?.kind;
  if (kind && kind !== "event-sourced" && kind !== "value") {
    refuse(home, `${target.service} is no event-sourced or value entity, so it cannot be called in together; use an effect or a workflow`);
  }
  const isCalled = ({ registered }: Named) => registered.description.service === target.service;
  const given = participants.filter(isCalled);
  const registered = [...given, home].find(isCalled)?.registered;
  if (!registered) {
    if (kind && participants.length > 0) throw new Error(`the scenario has no participant of ${target.service}; add one with withParticipants`);
    return [];
  }
  const method = methodsOf(registered.service).find(({ method }) => method === target.method)!;
  if (method.streamsRequest || method.streamsResponse) {
    refuse(home, `/${target.service}/${target.method} streams, so it cannot be called in together; call a unary method`);
  }
  const id = entityId(home, method, target.payload);
  if (isCalled(home) && id === home.id) refuse(home, "a command cannot call its own entity in together; make that change in the command itself");
  if (participants.length === 0) return [];
  const participant = given.findLast((each) => each.id === id);
  if (!participant) throw new Error(`the scenario has no participant ${addressOf({ registered, id })}; add it with withParticipants`);
  return [{ participant, method, target }];
}

function entityId(home: Named, method: Method, payload: Uint8Array): string {
  const call = `its call of /${method.service}/${method.method} in together`;
  const parts = keyOf(method, payload).map(([field, part]) => part || refuse(home, `${call}: field ${field} is the entity's key and must not be empty`, Code.InvalidArgument));
  const id = parts.length === 1 ? parts[0]! : parts.map((part) => part.replaceAll("~", "~0").replaceAll("/", "~1")).join("/");
  const bytes = Buffer.byteLength(id);
  if (bytes > ID_BYTES_MAX) refuse(home, `${call}: the entity's key has ${bytes} bytes; the limit is ${ID_BYTES_MAX}`, Code.InvalidArgument);
  return id;
}

function checkParticipant(participant: Named, { result, timers, together }: Happened): void {
  if (result instanceof Rejection) throw fromRecord({ code: result.code, message: `${addressOf(participant)}: ${result.message}`, details: result.details });
  const deed = together?.length ? "use together" : result.tag === "forward" ? "forward" : orderAmong(timers) === ERASE && "erase its entity";
  if (deed) refuse(participant, `a call in together cannot ${deed}; call another method`);
}

function addressOf({ registered, id }: Named): string {
  return `${registered.description.journalName}/${id}`;
}

function refuse(entity: Named, text: string, code: Code = Code.FailedPrecondition): never {
  throw new Rejection(code, `${addressOf(entity)}: ${text}`);
}
