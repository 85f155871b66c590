from datetime import timedelta

import pytest
from stead import Code
from stead.testing import scenario, start_host
from ticket_router import TEAMS_MAX, Router
from ticket_router.proto.router.router import AnsweredTicket, RoutersClient, Score, Ticket

ANSWERED = [
    ("My invoice has the wrong amount", "billing"),
    ("The parcel has not arrived", "shipping"),
    ("I was charged twice, please refund the amount", "billing"),
    ("My parcel arrived damaged", "shipping"),
]


def learn(router, text, team):
    return router.when(Router.learn, AnsweredTicket(text=text, team=team))


def guesses(router, text):
    return {guess.team: guess.probability for guess in router.when(Router.predict, Ticket(text=text)).reply.guesses}


@pytest.fixture
def router():
    router = scenario(Router, "shop")
    for text, team in ANSWERED:
        learn(router, text, team)
    return router


@pytest.mark.parametrize(("text", "team"), [("Where is the PARCEL?", "shipping"), ("Refund this invoice", "billing")])
def test_a_new_ticket_goes_to_the_team_of_similar_ones(router, text, team):
    found = guesses(router, text)
    assert next(iter(found)) == team and found[team] > 0.9
    assert sum(found.values()) == pytest.approx(1)


def test_unknown_words_favour_no_team(router):
    assert guesses(router, "Password forgotten") == {"billing": 0.5, "shipping": 0.5}


def test_a_correction_counts_at_once_and_the_score_shows_it(router):
    learn(router, "Password forgotten", "accounts").then_reply(Score(tickets=5, right=2))
    learn(router, "Reset password", "accounts").then_reply(Score(tickets=6, right=3))


def test_an_inbox_without_tickets_predicts_nothing():
    scenario(Router, "new").when(Router.predict, Ticket(text="Hello")).then_rejected(Code.FAILED_PRECONDITION)


def test_a_ticket_needs_words_and_a_team(router):
    learn(router, "?!", "billing").then_rejected(Code.INVALID_ARGUMENT)
    learn(router, "Hello", "").then_rejected(Code.INVALID_ARGUMENT)


def test_the_number_of_teams_is_limited():
    router = scenario(Router, "shop")
    for number in range(TEAMS_MAX):
        learn(router, "Hello", f"team {number}")
    learn(router, "Hello", "another").then_rejected(Code.RESOURCE_EXHAUSTED)


@pytest.mark.long
def test_a_host_predicts_the_same_after_a_day(router):
    with start_host() as host:
        for text, team in ANSWERED:
            host.call(RoutersClient.learn(AnsweredTicket(inbox="shop", text=text, team=team)))
        predict = RoutersClient.predict(Ticket(inbox="shop", text="Where is the parcel?"))
        prediction = host.call(predict)
        host.advance(timedelta(days=1))
        assert host.call(predict) == prediction
    found = {guess.team: guess.probability for guess in prediction.guesses}
    assert found == pytest.approx(guesses(router, "Where is the parcel?"))
