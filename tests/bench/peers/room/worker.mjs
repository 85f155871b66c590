// The same room as a Durable Object, with the sockets that Cloudflare recommends: those that can hibernate.

/* global WebSocketPair */

import { DurableObject } from "cloudflare:workers";

export class Room extends DurableObject {
  /** @param {Request} request */
  fetch(request) {
    const name = new URL(request.url).searchParams.get("name");
    const { 0: client, 1: socket } = new WebSocketPair();
    this.ctx.acceptWebSocket(socket);
    socket.serializeAttachment({ name });
    socket.send(JSON.stringify({ name, x: 0, y: 0 }));
    const upgrade = { status: 101, webSocket: client };
    return new Response(null, upgrade);
  }

  /**
   * @param {{deserializeAttachment(): {name: string}}} sender
   * @param {string} move
   */
  webSocketMessage(sender, move) {
    const { x, y } = JSON.parse(move);
    const moved = JSON.stringify({ name: sender.deserializeAttachment().name, x, y });
    for (const socket of this.ctx.getWebSockets()) socket.send(moved);
  }

  webSocketClose() {}
}

export default {
  /**
   * @param {Request} request
   * @param {{ROOMS: {getByName(name: string): {fetch(request: Request): Promise<Response>}}}} env
   */
  fetch(request, env) {
    return env.ROOMS.getByName(new URL(request.url).pathname).fetch(request);
  },
};
