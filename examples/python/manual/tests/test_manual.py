from datetime import UTC, datetime, timedelta

import pytest
from manual import Booking, Clerk, Follower, Mailer, Reminder, Review, Rewarder, Show, Table, Till, User, Wallet
from manual.foyer import Foyer, door
from manual.proto.tickets.booking import BookingsClient, Order
from manual.proto.tickets.follower import FollowerId, FollowersClient, News
from manual.proto.tickets.foyer import FoyersClient, Remark
from manual.proto.tickets.listing import Listing
from manual.proto.tickets.office import Letter, MailClient
from manual.proto.tickets.reminder import Later, ReminderId, RemindersClient
from manual.proto.tickets.review import Rating, Summary
from manual.proto.tickets.show import Release, Reserve, Seats, ShowId, ShowsClient
from manual.proto.tickets.stored import Balance, Profile, Released, Reserved, SeatTaken
from manual.proto.tickets.till import Closings, Opening, TillId, TillsClient
from manual.proto.tickets.user import NameOfUser, NamesClient, NewName
from manual.proto.tickets.wallet import Gift, Points, WalletId, WalletsClient
from stead import Code, HttpResponse
from stead.testing import effect, fixtures, fold_view, http_scenario, no_timer, scenario, timer


def test_a_show_sells_no_more_seats_than_it_has():
    show = scenario(Show, "hamlet").given(Reserved(seats=98))
    show.when(Show.reserve_seats, Reserve(seats=2)).then(Reserved(seats=2), reply=Seats(free=0))
    show.when(Show.reserve_seats, Reserve(seats=1)).then_rejected(Code.FAILED_PRECONDITION)


def test_an_older_event_is_one_seat_which_is_released_once():
    show = scenario(Show, "hamlet").given(SeatTaken(booking="b"))
    show.when(Show.release_seats, Release(booking="b")).then_events(Released(booking="b", seats=1))
    show.when(Show.release_seats, Release(booking="b")).then_no_events()


def test_stored_shows_can_be_read():
    shows = fixtures(Show, "tests/fixtures")
    shows["hamlet"].when(Show.get_seats, ShowId()).then_reply(Seats(free=95))


def test_only_its_owner_and_the_staff_close_a_wallet():
    def close(metadata):
        return scenario(Wallet, "ada").given(Balance(points=1)).with_metadata(metadata).when(Wallet.close, WalletId())

    close({"stead-claim-sub": "ada"}).then_deleted()
    close({"stead-claim-sub": "bob", "stead-claim-roles": "staff"}).then_deleted()
    close({"stead-claim-sub": "bob"}).then_rejected(Code.PERMISSION_DENIED)


def test_a_reminder_is_sent_later_or_now():
    send, which = MailClient.send(Letter(text="Tonight")), ReminderId(id="r")
    reminder = scenario(Reminder, "r").at_ms(0)
    scheduled = reminder.when(Reminder.schedule, Later(id="r", text="Tonight", seconds=60))
    scheduled.then_timers(timer("ring", 60_000, RemindersClient.ring(which)))
    reminder.when(Reminder.ring, which).then_effects(effect(send))
    reminder.when(Reminder.send_now, which).then_timers(no_timer("ring")).then_forward(send)


def test_an_unpaid_booking_releases_its_seats():
    flow = scenario(Booking, "b")
    flow.answering(ShowsClient.reserve_seats, lambda _: Seats())
    flow.answering(ShowsClient.release_seats, lambda _: None)
    flow.send(BookingsClient.place(Order(seats=2)))
    flow.advance(900)
    assert flow.calls == ["ReserveSeats", "ReleaseSeats"]


def test_a_follower_gets_all_news_through_several_runs():
    flow = scenario(Follower, "ada")
    flow.send(FollowersClient.follow(FollowerId()))
    for _ in range(250):
        flow.send(FollowersClient.announce(News()))
    flow.answering(MailClient.send, lambda _: None).advance(0)
    assert (len(flow.calls), flow.status.run) == (250, 2)


def test_the_clerk_reserves_for_each_request():
    clerk = scenario(Clerk).answering(ShowsClient.reserve_seats, lambda request: Seats(free=100 - request.seats))
    clerk.when(Clerk.reserve_all, [Reserve(seats=1), Reserve(seats=2)]).then_sent(Seats(free=99), Seats(free=98))


def test_a_letter_that_the_mail_service_refuses_is_not_sent():
    mailer = scenario(Mailer).with_secret("MAIL_URL", "https://mail.example").fetching(lambda _: HttpResponse(503))
    mailer.when(Mailer.send, Letter(text="Tonight")).then_rejected(Code.UNAVAILABLE)


def test_a_listing_counts_the_seats_that_are_sold():
    events = [Reserved(seats=3), SeatTaken(), Released(seats=3)]
    assert fold_view(Table, "hamlet", *events) == Listing(show="hamlet", sold=1)


def test_each_seat_earns_a_point():
    earned = []
    rewarder = scenario(Rewarder).answering(WalletsClient.earn, earned.append)
    rewarder.when(Rewarder.reward, Reserved(customer="ada", seats=2))
    assert earned == [Points(customer="ada", points=2)]


def test_the_second_rating_of_a_customer_replaces_the_first():
    hamlet = scenario(Review, "hamlet").given(lambda review: review.stars["ada"].set(1))
    hamlet.when(Review.rate, Rating(customer="ada", stars=5)).then_reply(Summary(ratings=1, customers=1))
    with hamlet.data() as review:
        assert review.stars["ada"].get() == 5


def test_a_till_closes_by_its_own_clocks() -> None:
    def ms(month: int, day: int, hour: int) -> int:
        return round(datetime(2027, month, day, hour, tzinfo=UTC).timestamp() * 1000)

    till, which = scenario(Till, "soho").at_ms(ms(3, 27, 0)), TillId(till="soho")
    first = timer("close", ms(3, 27, 23), TillsClient.close(which), cron="0 23 * * MON-SAT", zone="Europe/London")
    till.when(Till.open, Opening(till="soho", zone="Europe/London")).then_timers(first)
    till.advance(timedelta(days=3))
    till.when(Till.get_closings, which).then_reply(Closings(count=2, until_ms=ms(3, 29, 22)))
    # Tuesday and Wednesday were missed. The timer is set again before it fires.
    till.at_ms(ms(4, 1, 0)).when(Till.open, Opening(till="soho", zone="Europe/London"))
    till.advance(0)
    till.when(Till.get_closings, which).then_reply(Closings(count=3, until_ms=ms(3, 31, 22)))
    with pytest.raises(AssertionError, match="is unknown; write a name like"):
        till.when(Till.open, Opening(till="soho", zone="Soho"))


def test_a_transfer_changes_both_wallets_or_none():
    bob = scenario(Wallet, "bob").given(Balance(points=1))
    ada = scenario(Wallet, "ada").given(Balance(points=5))
    ada.with_participants(bob, scenario(Wallet, "eve"))
    ada.when(Wallet.transfer, Gift(to="eve", points=2)).then_rejected(Code.NOT_FOUND)
    ada.when(Wallet.transfer, Gift(to="bob", points=2)).then_updated(Balance(points=3))
    assert bob.state == Balance(points=3)


def test_a_new_name_frees_the_old_one():
    renamed = scenario(User, "ada").given(Profile(name="old")).when(User.rename, NewName(user="ada", name="new"))
    new, old = (NameOfUser(name=name, user="ada") for name in ("new", "old"))
    renamed.then_together(NamesClient.claim(new), NamesClient.free(old))


def test_a_foyer_tells_who_has_left() -> None:
    foyer = scenario(Foyer, "hamlet")
    ada = foyer.connect(Foyer.join, Remark(show="hamlet"), {"sub": "ada"})
    bob = foyer.connect(Foyer.join, Remark(show="hamlet"))
    ada.send(Remark(text="bye")).then_unchanged()
    assert [remark.text for remark in bob.take()] == ["2 here", "ada has left"]


def test_the_door_hands_a_guest_to_the_foyer() -> None:
    web = http_scenario(door)
    response = web.fetch("/site/foyer")
    assert web.handed_over(response, {"sub": "guest"}, FoyersClient.join(Remark(show="hamlet")))
    assert not web.handed_over(response, {"sub": "ada"}, FoyersClient.join(Remark(show="hamlet")))
