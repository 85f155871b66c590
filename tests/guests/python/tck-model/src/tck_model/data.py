"""The replicated model: it has data of every type."""

import json

from stead import Code, Rejected, Replicated, ReplicatedContext
from stead.replicated import Clock, Counter, Flag, GrowCounter, GrowSet, Map, Record, Register, Set, Votes

from .proto.stead.tck.v1 import data as api


class Reader(Record):
    likes: Counter
    amounts: Map[int, Flag]


class Article(Replicated, api.DataModel, journal="tck-data"):
    count: Counter
    visits: GrowCounter
    closed: Flag
    title: Register[api.DataTitle]
    tags: Set[str]
    numbers: GrowSet[int]
    readers: Map[str, Reader]
    ready: Votes

    def process(self, ctx: ReplicatedContext, request: api.DataRequest) -> api.DataResponse:
        return api.DataResponse(results=json.dumps([self.take(ctx, *step.split()) for step in request.steps]))

    def take(self, ctx: ReplicatedContext, verb: str, number: str = "0", text: str = "") -> object:
        n, title = int(number), api.DataTitle(text=text)
        match verb:
            case "count":
                return self.count.add(n)
            case "visit":
                return self.visits.add(n)
            case "counts":
                return [self.count.value, self.visits.value]
            case "close":
                self.closed.enable()
            case "closed":
                return bool(self.closed)
            case "write":
                return self.title.set(title)
            case "write-first":
                return self.title.set(title, Clock.REVERSE_TIME)
            case "write-at":
                return self.title.set(title, Clock.custom(n))
            case "write-next":
                return self.title.set(title, Clock.custom_or_next(n))
            case "title":
                return (written := self.title.get()) and written.text
            case "tag":
                return self.tags.add(text)
            case "tag-long":
                return self.tags.add("x" * n)
            case "untag":
                return self.tags.discard(text)
            case "tags":
                return [len(self.tags), text in self.tags, *self.tags]
            case "number":
                return sum(self.numbers.add(-each) for each in range(n))
            case "numbers":
                return [len(self.numbers), sum(self.numbers)]
            case "like":
                self.readers[text].amounts[n].enable()
                return self.readers[text].likes.add(n)
            case "likes":
                return self.readers[text].likes.value
            case "forget":
                return self.readers.discard(text)
            case "readers":
                readers = ([name, reader.likes.value, list(reader.amounts)] for name, reader in self.readers.items())
                return [len(self.readers), text in self.readers, *readers]
            case "clear":
                self.tags.clear()
                self.readers.clear()
            case "vote":
                self.ready.vote(n > 0)
                tally = self.ready.tally
                return [tally.votes_for, tally.voters, tally.mine]
            case "delete":
                ctx.delete_forever()
            case _:
                raise Rejected(Code.INVALID_ARGUMENT, f"there is no step {verb}")
        return None
