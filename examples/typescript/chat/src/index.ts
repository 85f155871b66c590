import { http } from "@stead/sdk/http";
import { door } from "./door.js";
import { page } from "./page.js";
import { rooms } from "./room.js";

export default [rooms, http(page, { prefix: "/chat" }), http(door, { prefix: "/chat/join", name: "chat.Door" })];
