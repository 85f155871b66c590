import { Code } from "@stead/sdk";
import { handOver, httpScenario, scenario } from "@stead/sdk/testing";
import { expect, test } from "vitest";
import { door } from "../src/door.js";
import { Rooms, Said } from "../src/gen/rooms.js";
import { Room } from "../src/room.js";

// sample: test
test("a member hears who comes, speaks and leaves", () => {
  const room = scenario(Room, "tea");
  const ada = room.connect("join", { room: "tea" }, { sub: "Ada" });
  const bob = room.connect("join", { room: "tea" }, { sub: "Bob" });
  bob.send({ text: "Hello" }).thenEvents(Said({ name: "Bob", text: "Hello" }));
  bob.close();
  expect(ada.take()).toMatchObject([
    { joined: [{ name: "Ada" }] },
    { joined: [{ name: "Bob" }] },
    { said: [{ text: "Hello" }] },
    { left: bob.id },
  ]);
});
// sample: end

test("a cursor reaches only the others, and is not stored", () => {
  const room = scenario(Room, "tea").given(Said({ name: "Eve", text: "Earlier" }));
  const ada = room.connect("join", { room: "tea" }, { sub: "Ada" });
  const bob = room.connect("join", { room: "tea" }, { sub: "Bob" });
  bob.send({ cursor: { x: 3, y: 4 } }).thenEvents();
  expect(ada.take().at(-1).moved).toEqual({ id: bob.id, to: { x: 3, y: 4 } });
  expect(bob.take()).toMatchObject([{ said: [{ text: "Earlier" }], joined: [{ name: "Ada" }, { name: "Bob" }] }]);
});

test("a text that is too long ends its connection", () => {
  const ada = scenario(Room, "tea").connect("join", { room: "tea" }, { sub: "Ada" });
  ada.send({ text: "a".repeat(1001) }).thenRejected(Code.InvalidArgument);
  expect(ada.isOpen).toBe(false);
});

test("only a user is handed to a room", async () => {
  const site = httpScenario(door);
  await site.fetch("/chat/join?room=tea", { headers: { cookie: "theme=dark; name=Ada%20L" } });
  expect(site.handedOver).toEqual(handOver({ sub: "Ada L" }, Rooms.join({ room: "tea" })));
  expect((await site.fetch("/chat/join?room=tea")).status).toBe(401);
  expect(site.handedOver).toBeUndefined();
});
