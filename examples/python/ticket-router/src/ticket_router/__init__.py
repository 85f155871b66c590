"""Learns from each answered support ticket, and predicts the team for the next: naive Bayes in an event-sourced entity."""

import math
import re
import zlib

from stead import Code, Context, EventSourced, Rejected

from .proto.router import router as api
from .proto.router import stored

#: Words are hashed to this many features. With `TEAMS_MAX`, that bounds the size of a model.
FEATURES = 1 << 13
TEAMS_MAX = 16
TEAM_CHARACTERS_MAX = 100
#: Of a longer text, only the beginning counts.
TEXT_CHARACTERS_MAX = 5000
#: Added to each count, so that one unknown word does not rule a team out.
SMOOTHING = 0.1


def features(text: str) -> list[int]:
    words = re.findall(r"\w+", text[:TEXT_CHARACTERS_MAX].casefold())
    if not words:
        raise Rejected(Code.INVALID_ARGUMENT, "the text has no words")
    # Unlike `hash`, this gives the same number in every Python.
    return sorted({zlib.crc32(word.encode()) % FEATURES for word in words})


class Router(EventSourced, api.Routers, journal="ticket-router", snapshot_every=500, share=4):
    def __init__(self) -> None:
        self.model = stored.Model()

    def learn(self, ctx: Context, ticket: api.AnsweredTicket) -> api.Score:
        if not 0 < len(ticket.team) <= TEAM_CHARACTERS_MAX:
            raise Rejected(Code.INVALID_ARGUMENT, f"a team has 1 to {TEAM_CHARACTERS_MAX} characters")
        if ticket.team not in self.model.teams and len(self.model.teams) == TEAMS_MAX:
            raise Rejected(Code.RESOURCE_EXHAUSTED, f"an inbox has at most {TEAMS_MAX} teams")
        found = features(ticket.text)
        was_right = bool(self.model.teams) and self._guesses(found)[0].team == ticket.team
        ctx.emit(stored.Learnt(team=ticket.team, features=found, was_right=was_right))
        return ctx.reply_with(self._score)

    def predict(self, ctx: Context, ticket: api.Ticket) -> api.Prediction:
        if not self.model.teams:
            raise Rejected(Code.FAILED_PRECONDITION, f"{ctx.entity_id} has learnt from no ticket yet")
        return api.Prediction(guesses=self._guesses(features(ticket.text)))

    def _guesses(self, found: list[int]) -> list[api.Guess]:
        teams = self.model.teams
        known = [feature for feature in found if any(feature in team.counts for team in teams.values())]
        logarithms = {
            name: math.log(team.tickets)
            + sum(math.log(team.counts.get(feature, 0) + SMOOTHING) for feature in known)
            - len(known) * math.log(team.words + SMOOTHING * FEATURES)
            for name, team in teams.items()
        }
        best = max(logarithms.values())
        odds = {name: math.exp(logarithm - best) for name, logarithm in logarithms.items()}
        total = math.fsum(odds.values())
        ranked = sorted(odds, key=lambda name: (-odds[name], name))
        return [api.Guess(team=name, probability=odds[name] / total) for name in ranked]

    def _score(self) -> api.Score:
        return api.Score(tickets=sum(team.tickets for team in self.model.teams.values()), right=self.model.right)

    def apply(self, event: stored.Learnt) -> None:
        team = self.model.teams.setdefault(event.team, stored.Team())
        team.tickets += 1
        team.words += len(event.features)
        for feature in event.features:
            team.counts[feature] = team.counts.get(feature, 0) + 1
        self.model.right += event.was_right

    def snapshot(self) -> stored.Model:
        return self.model

    def restore(self, state: stored.Model) -> None:
        self.model = state
