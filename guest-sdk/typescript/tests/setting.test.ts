import { Code, value, type ValueContext } from "@stead/sdk";
import { message, service } from "@stead/sdk/protobuf";
import { valueScenario } from "@stead/sdk/testing";
import { expect, test } from "vitest";

const Note = message<{ text: string }, "test.Note">("test.Note", () => [[1, "text", "string"]]);

class Reader {
  read(ctx: ValueContext<{ text: string }>, { text }: { text: string }) {
    return { text: ctx.setting(text) };
  }
}
value(Reader, { service: service("test.Readers", { read: ["Read", Note, Note] }), journal: "reader", state: Note });

test("a handler reads the settings of its scenario, and a misspelt one is named", () => {
  const reader = valueScenario(Reader, "a").withSetting("URL", "old").withSetting("URL", "new").withSetting("EMPTY", "").withMetadata({});
  reader.when("read", { text: "URL" }).thenReply({ text: "new" });
  reader.when("read", { text: "EMPTY" }).thenReply({ text: "" });
  const refused = reader.when("read", { text: "url" }).thenRejected(Code.Internal);
  expect(refused.rejection?.message).toContain("there is no setting url; the module has URL, EMPTY.");
});
