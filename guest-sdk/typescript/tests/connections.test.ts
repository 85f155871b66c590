// Connections in the SDK and its test kit, beyond the tests of the chat example.

import { expect, test } from "vitest";
import { Connections } from "../src/connections.js";
import { Code, Rejection, value } from "../src/index.js";
import { message } from "../src/protobuf/codec.js";
import { service } from "../src/protobuf/service.js";
import { valueScenario } from "../src/testing/index.js";

const Note = message("test.Note", () => [
  [1, "id", "string"],
  [2, "text", "string"],
]);
const keyed = (name: string, streams: "both" | "" = "") => [name, Note, Note, streams, "", "id"] as const;
const Rooms = service("test.Rooms", { join: keyed("Join", "both"), spy: keyed("Spy", "both"), do: keyed("Do") });

/** What a room does after it has broadcast the text. */
const DEEDS = {
  reject() {
    throw new Rejection(Code.PermissionDenied, "no");
  },
  kick: (_ctx, room) => room.close(room.list()[0].id, new Rejection(Code.Aborted, "kicked")),
  delete: (ctx) => ctx.delete(),
  later: (ctx) => ctx.timer("later", { after: 10 }, Rooms.do({ text: "ring" })),
  flood: (_ctx, room) => room.broadcast({ text: "a".repeat(4 << 20) }),
  hoard: (_ctx, room) => room.attach(room.list()[0].id, { text: "a".repeat(2048) }),
  confuse: (ctx, room) => room.send(ctx.connections(Rooms.spy).list()[0].id, {}),
  peek: (ctx) => ctx.connections(Rooms.join).list()[0].attachment,
  ask: (ctx) => ctx.connectionId,
  both: (ctx) => ["kick", "reject"].forEach((text) => ctx.together(Rooms.do({ id: "a", text }))),
  other: (ctx) => ctx.together(Rooms.do({ id: "a", text: "kick" })),
};

class Room {
  joinOpened(ctx, note) {
    ctx.connections(Rooms.join, Note).attach(ctx.connectionId, { text: ctx.caller });
    if (note.text) this.do(ctx, note);
  }
  join(ctx, note) {
    this.do(ctx, note);
    return { text: `${ctx.caller} in ${note.id}` };
  }
  joinClosed(ctx) {
    const room = ctx.connections(Rooms.join, Note);
    room.broadcast({ text: `${room.attachment(ctx.connectionId).text} leaves ${room.list().length}` });
  }
  spyOpened() {}
  spy(ctx) {
    return ctx.forward(Rooms.do({}));
  }
  spyClosed() {}
  do(ctx, { text }) {
    const room = ctx.connections(Rooms.join, Note);
    room.broadcast({ text });
    DEEDS[text]?.(ctx, room);
    return {};
  }
}

value(Room, { service: Rooms, journal: "room", state: Note, expireAfter: 1000 });

function occupied() {
  const room = valueScenario(Room, "a");
  const [ada, bob] = ["ada", "bob"].map((sub) => room.connect("join", { id: "a" }, { sub }));
  return { room, ada, bob, spy: room.connect("spy", { id: "a" }) };
}

const heard = (connection): string[] => connection.take().map(({ text }) => text);

test("a later message gets the nested key and the checked fields of the opening", () => {
  const Seat = message("test.Seat", () => [
    [1, "note", Note],
    [2, "user", "string"],
  ]);
  const Seats = service("test.Seats", { sit: ["Sit", Seat, Seat, "both", "", "note.id", "", "user"] });
  class Bench {
    sitOpened() {}
    sit(_ctx, seat) {
      return seat;
    }
    sitClosed() {}
  }
  value(Bench, { service: Seats, journal: "bench", state: Note });
  const ada = valueScenario(Bench, "a").connect("sit", { note: { id: "a", text: "first" }, user: "ada" });
  ada.send({});
  expect(ada.take()).toMatchObject([{ note: { id: "a", text: "" }, user: "ada" }]);
  expect(() => ada.send({ note: { id: "b" } })).toThrow("note.id names another entity");
});

test("messages and timers reach the connections of one method, and a reply comes last", () => {
  const { room, ada, bob, spy } = occupied();
  ada.send({ text: "later" });
  room.advance(10);
  expect([ada, bob, spy].map(heard)).toEqual([["later", "ada in a", "ring"], ["later", "ring"], []]);
});

test("a rejection sends nothing and ends its connection, which has a close only if it was accepted", () => {
  const { room, ada, bob } = occupied();
  room.connect("join", { id: "a", text: "reject" }).opened.thenRejected(Code.PermissionDenied);
  ada.send({ text: "reject" });
  expect(heard(bob)).toEqual(["ada leaves 1"]);
  expect(() => ada.send({})).toThrow("the connection has ended: no");
});

test("a turn that closes its own connection still replies", () => {
  const { ada } = occupied();
  ada.send({ text: "kick" });
  expect([ada.isOpen, heard(ada)]).toEqual([false, ["kick", "ada in a"]]);
});

test("an atomic command sends and closes only if all its calls are accepted", () => {
  const { room, ada, bob } = occupied();
  const home = valueScenario(Room, "home").withParticipants(room);
  home.when("do", { text: "both" }).thenRejected(Code.PermissionDenied);
  expect([ada.isOpen, heard(ada)]).toEqual([true, []]);
  home.when("do", { text: "other" });
  expect([ada.error?.code, heard(ada), heard(bob)]).toEqual([Code.Aborted, ["kick"], ["kick", "ada leaves 1"]]);
});

test("a deletion and an expiry end all connections without a close", () => {
  const deleted = occupied();
  deleted.room.when("do", { text: "delete" });
  expect([deleted.bob.error?.code, heard(deleted.bob)]).toEqual([Code.NotFound, ["delete"]]);
  const expired = occupied();
  expired.room.given({}).advance(1000);
  expect([expired.bob.error?.code, heard(expired.bob)]).toEqual([Code.NotFound, []]);
});

test.each(["flood", "hoard"])("a command beyond a limit sends nothing: %s", (text) => {
  const { room, ada } = occupied();
  room.when("do", { text }).thenRejected(Code.ResourceExhausted);
  expect(heard(ada)).toEqual([]);
});

test("mistakes are named", () => {
  const { room, ada, spy } = occupied();
  expect(() => room.when("do", { text: "confuse" })).toThrow("belongs to Spy, not to Join");
  expect(() => room.when("do", { text: "ask" })).toThrow("no connection has sent this command");
  expect(() => room.when("do", { text: "peek" })).toThrow("name the message type of the attachments");
  expect(() => room.when("join")).toThrow("open it with `connect`");
  expect(() => room.connect("do")).toThrow("do is no connection");
  expect(() => ada.send({ id: "b" })).toThrow("id names another entity");
  expect(() => spy.send({})).toThrow("cannot forward");
});

test("a connection needs its three handlers", () => {
  class Misspelt {
    join() {}
    joinOpend() {}
  }
  const declare = (service) => () => value(Misspelt, { service, journal: "room", state: Note });
  expect(declare(Rooms)).toThrow(/no method joinOpened.*is joinOpend misspelt/);
  const Twins = service("test.Twins", { join: keyed("Join", "both"), joinClosed: keyed("JoinClosed") });
  expect(declare(Twins)).toThrow("needs the name joinClosed");
});

test.each([["a"], [["a"]], [new Set(["a"])], [{ exclude: "a" }]])("broadcast refuses %o as its options", (options) => {
  expect(() => new Connections({}, Rooms.join).broadcast({}, options)).toThrow("{ except: id }");
});
