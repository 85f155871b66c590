// Handlers that nothing calls.

import { Duration, replicated, Timestamp, value, workflow } from "@stead/sdk";
import { service } from "@stead/sdk/protobuf";
import { expect, test, vi } from "vitest";

const Rooms = service("test.Rooms", {
  get: ["Get", Duration, Duration],
  watch: ["Watch", Duration, Duration, "out"],
  enter: ["Enter", Duration, Timestamp, "out"],
});

class Room {
  get() {}
  watch() {}
  enter() {
    return {};
  }
}

function warnings(declare: () => unknown): string[] {
  const printed = vi.spyOn(console, "error").mockImplementation(() => {});
  declare();
  const lines = printed.mock.calls.map(String);
  printed.mockRestore();
  return lines;
}

test("a replicated entity's stream has a handler, unless a unary method answers it", () => {
  const found = warnings(() => {
    const room = replicated(Room, { service: Rooms, journal: "room" }).replicated!;
    const metadata = [{ name: "stead-stream-turn", value: "opened" }];
    const command = { method: "Enter", payload: new Uint8Array(), metadata, id: "id", nowMs: 0n, seed: 0n };
    expect(room.handle("lobby", command).answer.tag).toBe("reply");
  });
  expect(found).toEqual([expect.stringMatching(/Room.watch is never called.*streamed_command/)]);
});

test("the streams of other entities have no handlers", () => {
  const found = warnings(() => value(Room, { service: Rooms, journal: "room", state: Duration }));
  expect(found).toEqual([expect.stringContaining("Room.watch"), expect.stringContaining("Room.enter")]);
});

test("a workflow's method with the name of a signal is named, unless the class calls it", () => {
  const Orders = service("test.Orders", {
    run: ["Run", Duration, Duration, "", "start"],
    approve: ["Approve", Duration, Duration, "", "signal"],
    pay: ["Pay", Duration, Duration, "", "signal"],
  });
  class Order {
    async run() {
      this.pay();
      return {};
    }
    approve() {}
    pay() {}
  }
  const found = warnings(() => workflow(Order, { service: Orders, journal: "order", result: Duration }));
  expect(found).toEqual([expect.stringMatching(/Order.approve is never called.*ctx.signal/)]);
});
