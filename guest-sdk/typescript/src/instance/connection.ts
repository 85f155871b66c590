// The three handlers of a connection. All are required, so that a misspelt name cannot skip the check in an opening.

import { Metadata, STREAM_TURN } from "../call.js";
import type { StreamsBothWays } from "../connections.js";
import { type Answer, type Command, NONE } from "../contract.js";
import type { Init, MessageType, Method, Service } from "../protobuf/types.js";
import { answerOf, Forward } from "../reply.js";

/** A message for the turn's own connection, a function that computes it after the change, or nothing. */
export type ConnectionReply<O extends object> = Init<O> | (() => Init<O> | void) | void;

type Names<S> = { [K in keyof S & string]: S[K] extends StreamsBothWays ? K : never }[keyof S & string];

/** The functions that a class has to have for the connections of a service. */
export type ConnectionHandlers<S extends Service, C> = {
  [K in Names<S> as K | `${K}Opened`]: S[K] extends Method<infer I, infer O>
    ? (context: C, message: I) => ConnectionReply<O>
    : never;
} & { [K in Names<S> as `${K}Closed`]: (context: C) => void };

/** Throws if another rpc has one of their names. */
export function connectionHandlers(service: Service, { handler, method }: Method): string[] {
  const added = [`${handler}Opened`, `${handler}Closed`];
  const taken = added.find((name) => Object.hasOwn(service, name));
  if (taken) throw new TypeError(`${service.$type}: the connection ${method} needs the name ${taken}; rename that rpc`);
  return [handler, ...added];
}

/** `handler` is that of the connection's messages. */
export function handlerOfTurn(handler: string, command: Command): string {
  const turn = new Metadata(command.metadata).get(STREAM_TURN);
  if (turn === "opened") return `${handler}Opened`;
  return turn === "closed" ? `${handler}Closed` : handler;
}

export function answerOfTurn(handler: string, response: MessageType, reply: unknown): Answer {
  if (reply instanceof Forward) throw new TypeError(`${handler} is a connection, which cannot forward; use ctx.effect`);
  return reply === undefined ? NONE : answerOf(handler, response, reply);
}
