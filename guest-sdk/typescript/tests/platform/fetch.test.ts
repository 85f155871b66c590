// The `fetch` of a function, on the stand-ins of the test kit, against Node's with real servers.

import { afterAll, expect, test } from "vitest";
import { action } from "../../src/index.js";
import { message } from "../../src/protobuf/codec.js";
import { service } from "../../src/protobuf/service.js";
import { actionScenario } from "../../src/testing/index.js";
import * as cases from "./web/requests.js";
import { listen, respond } from "./web/server.js";

const Note = message<{ text: string }, "test.Note">("test.Note", () => [[1, "text", "string"]]);
const servers = [await listen(), await listen()];
afterAll(() => servers.forEach((server) => server.close()));

for (const [name, run] of Object.entries<(own: string, other: string) => Promise<unknown>>(cases)) {
  test(`${name} is as in Node`, async () => {
    let found: unknown;
    class Fetching {
      async run() {
        found = await run("https://own.test", "https://other.test");
        return {};
      }
    }
    action(Fetching as never, { service: service<never>("test.Notes", { run: ["Run", Note, Note] } as never) });
    (await actionScenario(Fetching).fetching(respond).when("run")).thenReply({});
    expect(found).toEqual(await run(servers[0]!.origin, servers[1]!.origin));
  });
}
