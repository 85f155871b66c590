// Signs users in, and hands their connections to the rooms.

import type { HttpContext } from "@stead/sdk/http";
import { Rooms } from "./gen/rooms.js";

const NAME_CHARACTERS_MAX = 40;

/** Everybody may choose any name here. A real site checks a signed cookie, as docs/build/web.md shows. */
function signedInUser(request: Request): string | undefined {
  const cookies = new URLSearchParams(request.headers.get("cookie")?.replaceAll("; ", "&"));
  return cookies.get("name")?.trim().slice(0, NAME_CHARACTERS_MAX);
}

// sample: door
export const door = {
  async fetch(request: Request, ctx: HttpContext): Promise<Response> {
    const user = signedInUser(request);
    if (!user) return new Response("Sign in first.", { status: 401 });
    const room = new URL(request.url).searchParams.get("room") || "lobby";
    return ctx.handOver({ sub: user }, Rooms.join({ room }));
  },
};
// sample: end
