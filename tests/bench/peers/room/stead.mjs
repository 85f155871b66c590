// A room of cursors in Stead. The benchmark makes a project of this file and room.proto.

import { value } from "@stead/sdk";
import { Member, Rooms } from "./gen/app.js";

/** @import { Context } from "@stead/sdk" */

class Room {
  /**
   * @param {Context} ctx
   * @param {{name: string}} opening
   */
  joinOpened(ctx, { name }) {
    ctx.connections(Rooms.join, Member).attach(ctx.connectionId, { name });
    return { name };
  }

  /**
   * @param {Context} ctx
   * @param {{x: number, y: number}} move
   */
  join(ctx, { x, y }) {
    const room = ctx.connections(Rooms.join, Member);
    room.broadcast({ name: room.attachment(ctx.connectionId).name, x, y });
  }

  joinClosed() {}
}

export default value(Room, { service: Rooms, journal: "room", state: Member });
