// The ticket shop as a component, on hosts of its own.

import { Code } from "@stead/sdk";
import { startHost } from "@stead/sdk/testing";
import { expect, test } from "vitest";
import { Bookings } from "../src/gen/tickets/booking.js";
import { Listings } from "../src/gen/tickets/listing.js";
import { BoxOffice } from "../src/gen/tickets/office.js";
import { Reminders } from "../src/gen/tickets/reminder.js";
import { Reviews } from "../src/gen/tickets/review.js";
import { Shows } from "../src/gen/tickets/show.js";
import { Wallets } from "../src/gen/tickets/wallet.js";

const dir = `${(import.meta as { dirname: string }).dirname}/..`;

test("a booking that is not paid gives its seats back", async () => {
  // sample: host
  const host = await startHost({ dir });
  await host.client(Bookings).place({ booking: "b", show: "hamlet", customer: "ada", seats: 2 });
  await host.advance(899_999);
  expect(await host.client(Shows).getSeats({ show: "hamlet" })).toEqual({ free: 98 });
  await host.advance(1);
  expect(await host.client(Shows).getSeats({ show: "hamlet" })).toEqual({ free: 100 });
  // sample: end
  expect(await host.client(Listings).get({ show: "hamlet" })).toEqual({ show: "hamlet", sold: 0 });
  expect(await host.client(Wallets).getBalance({ customer: "ada" })).toEqual({ points: 2 });
});

test("each sleep ends at its own time, and an effect is tried again when its backoff has passed", async () => {
  const now = new Date("2001-02-03T00:00:00Z");
  // It has no route for mail.
  const { url } = await startHost({ dir });
  const host = await startHost({ dir, now, allow: [url], secrets: { MAIL_URL: `${url}/mail` } });
  const bookings = host.client(Bookings);
  for (const booking of ["first", "second"]) {
    await bookings.place({ booking, show: "hamlet", customer: "ada", seats: 1 });
    await host.advance(1000);
  }
  await host.advance(86_400_000);
  const ended = async (booking: string) => Number((await bookings.get({ booking })).endedMs) - now.getTime();
  expect([await ended("first"), await ended("second")]).toEqual([900_000, 901_000]);
  expect(host.now).toEqual(new Date("2001-02-04T00:00:02Z"));

  const failures = async () => (await host.log()).split("an effect failed").length - 1;
  await host.client(Reminders).schedule({ id: "r", text: "Hi", seconds: 60 });
  await host.advance(60_000);
  expect(await failures()).toBe(1);
  await host.advance(3_600_000);
  expect(await host.log()).toContain("is a dead letter now");
});

test("calls have claims, keys and streams", async () => {
  const host = await startHost({ dir });
  const grant = (claims?: Record<string, unknown>) => host.client(Wallets, claims && { claims }).grant({ customer: "ada", points: 1 });
  await expect(grant()).rejects.toMatchObject({ code: Code.Unauthenticated });
  await expect(grant({ sub: "ada" })).rejects.toMatchObject({ code: Code.PermissionDenied });
  await grant({ roles: ["guest", "staff"] });

  const shows = host.client(Shows);
  const seats = shows.watchSeats({ show: "hamlet" });
  expect((await seats.next()).value).toEqual({ free: 100 });
  const reserve = () => shows.reserveSeats({ show: "hamlet", customer: "ada", seats: 1 }, { idempotencyKey: "once" });
  expect([await reserve(), await reserve(), (await seats.next()).value]).toEqual([{ free: 99 }, { free: 99 }, { free: 99 }]);

  await expect(shows.reserveSeats({ show: "hamlet", seats: 100 })).rejects.toMatchObject({ code: Code.FailedPrecondition, message: "sold out" });
  expect((await host.stream(Reviews.join, { show: "hamlet", name: "ada" }).next()).value).toEqual({ names: ["ada"] });
});

test("a streamed request can wait for replies", async () => {
  const office = (await startHost({ dir })).client(BoxOffice);
  let answered: (free: number) => void = () => {};
  async function* requests() {
    for (let free = 100; ; ) {
      yield { show: "hamlet", customer: "ada", seats: free > 25 ? free / 2 : 99 };
      free = await new Promise<number>((resolve) => (answered = resolve));
    }
  }
  const seen: number[] = [];
  const read = async (replies: AsyncIterable<{ free: number }>) => {
    for await (const { free } of replies) {
      seen.push(free);
      answered(free);
    }
  };
  await expect(read(office.reserveAll(requests()))).rejects.toMatchObject({ code: Code.FailedPrecondition, message: "sold out" });
  async function* one(error?: Error) {
    if (error) throw error;
    yield { show: "hamlet", customer: "ada", seats: 1 };
  }
  await read(office.reserveAll(one()));
  expect(seen).toEqual([50, 25, 24]);
  await expect(read(office.reserveAll(one(new Error("no more"))))).rejects.toThrow("no more");
});

test("a mistake is named", async () => {
  await expect(startHost({ dir, stage: "prod" })).rejects.toThrow("there is no stage prod");
  await expect(startHost({ dir, setings: {} } as object)).rejects.toThrow("did you mean settings?");
  const host = await startHost({ dir });
  await expect(host.advance(-1)).rejects.toThrow("0 or more whole milliseconds");
  await host.close();
  await expect(host.settle()).rejects.toThrow("has ended");
});
