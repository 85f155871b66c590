// A room with chat, presence and cursors. Only what is said goes into the journal.

import { Code, type Context, eventSourced, Rejection } from "@stead/sdk";
import { type Input, Member, Rooms, Said } from "./gen/rooms.js";

// sample: room
export class Room {
  recent: Said[] = [];

  joinOpened(ctx: Context): void {
    const room = ctx.connections(Rooms.join, Member);
    const member = { id: ctx.connectionId, name: ctx.caller };
    room.attach(member.id, member);
    room.send(member.id, { said: this.recent, joined: room.list().map(({ attachment }) => attachment) });
    room.broadcast({ joined: [member] }, { except: member.id });
  }

  join(ctx: Context, { text, cursor }: Input): void {
    const room = ctx.connections(Rooms.join);
    if (cursor) room.broadcast({ moved: { id: ctx.connectionId, to: cursor } }, { except: ctx.connectionId });
    if (!text) return;
    if (text.length > 1000) throw new Rejection(Code.InvalidArgument, "a text has at most 1,000 characters");
    const said = Said({ name: ctx.caller, text });
    ctx.emit(said);
    room.broadcast({ said: [said] });
  }

  joinClosed(ctx: Context): void {
    ctx.connections(Rooms.join).broadcast({ left: ctx.connectionId });
  }

  apply(said: Said): void {
    this.recent = [...this.recent.slice(-99), said];
  }
}

export const rooms = eventSourced(Room, { service: Rooms, journal: "chat", events: [Said] });
// sample: end
