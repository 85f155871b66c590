// The replicated model: it has data of every type.

import { Code, Rejection, type ReplicatedContext } from "@stead/sdk";
import { counter, flag, growCounter, growSet, map, register, set, votes } from "@stead/sdk/replicated";
import { type DataRequest, DataTitle } from "./gen/stead/tck/v1/data.js";

export class Article {
  count = counter();
  visits = growCounter();
  closed = flag();
  title = register(DataTitle);
  tags = set("string");
  numbers = growSet("int64");
  readers = map("string", { likes: counter(), amounts: map("int64", flag()) });
  ready = votes();

  process(ctx: ReplicatedContext, { steps }: DataRequest) {
    const results = steps.map((step) => {
      const [verb, n = "0", word = ""] = step.split(" ");
      return this.take(ctx, verb!, BigInt(n), word);
    });
    return { results: JSON.stringify(results, (_, value) => (typeof value === "bigint" ? Number(value) : value)) };
  }

  private take(ctx: ReplicatedContext, verb: string, n: bigint, text: string): unknown {
    switch (verb) {
      case "count":
        return this.count.add(n);
      case "visit":
        return this.visits.add(n);
      case "counts":
        return [this.count.value, this.visits.value];
      case "close":
        return this.closed.enable();
      case "closed":
        return this.closed.isEnabled;
      case "write":
        return this.title.set({ text });
      case "write-first":
        return this.title.set({ text }, "reverse-time");
      case "write-at":
        return this.title.set({ text }, { custom: n });
      case "write-next":
        return this.title.set({ text }, { customOrNext: n });
      case "title":
        return this.title.get()?.text;
      case "tag":
        return this.tags.add(text);
      case "tag-long":
        return this.tags.add("x".repeat(Number(n)));
      case "untag":
        return this.tags.delete(text);
      case "tags":
        return [this.tags.size, this.tags.has(text), ...this.tags];
      case "number":
        return Array.from({ length: Number(n) }, (_, each) => this.numbers.add(BigInt(-each))).filter(Boolean).length;
      case "numbers":
        return [this.numbers.size, [...this.numbers].reduce((sum, each) => sum + each, 0n)];
      case "like":
        this.readers.at(text).amounts.at(n).enable();
        return this.readers.at(text).likes.add(n);
      case "likes":
        return this.readers.at(text).likes.value;
      case "forget":
        return this.readers.delete(text);
      case "readers": {
        const all = Array.from(this.readers, ([name, { likes, amounts }]) => [name, likes.value, [...amounts.keys()]]);
        return [this.readers.size, this.readers.has(text), ...all];
      }
      case "clear":
        this.tags.clear();
        return this.readers.clear();
      case "vote": {
        this.ready.vote(n > 0n);
        const { votesFor, voters, mine } = this.ready.tally;
        return [votesFor, voters, mine];
      }
      case "delete":
        return ctx.deleteForever();
      default:
        throw new Rejection(Code.InvalidArgument, `there is no step ${verb}`);
    }
  }
}
