// A handler hands its client to a streaming method. The host gives it a ticket, which the response carries back, so
// that middleware may copy the response.

import { Call } from "../../call.js";
import { loop } from "../../loop.js";
import type { MessageType } from "../../protobuf/types.js";
import { asUser, type Claims } from "../../user-call.js";
import { fromCodes } from "../web/utf8.js";

export const TICKET = "stead-hand-over";

/** The host replies with ASCII, and not with a message. */
const Ticket = { decode: (bytes: Uint8Array) => ({ text: fromCodes(bytes) }) } as MessageType<{ text: string }>;

export async function handOver<R extends object>(claims: Claims, call: Call<R>): Promise<Response> {
  if (!(call instanceof Call)) {
    throw new TypeError('ctx.handOver takes claims and a call: ctx.handOver({ sub: "ada" }, Rooms.join({ room }))');
  }
  const target = { ...asUser(claims, call), method: "HandOver" };
  const ticket = await loop("ctx.handOver").call(new Call(call.service, call.method, call.payload, Ticket), target);
  return new Response(null, { headers: { [TICKET]: ticket.text } });
}
