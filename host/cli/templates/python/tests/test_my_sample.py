"""Scenarios need no host. `start_host` runs the real component."""

from datetime import timedelta

from my_sample import MySample, api, stored
from stead import Code
from stead.testing import scenario, start_host


def add(item: str, quantity: int) -> api.AddToMySample:
    return api.AddToMySample(id="ada", item=item, quantity=quantity)


def test_quantities_add_up() -> None:
    (
        scenario(MySample, "ada")
        .given(stored.ItemAdded(item="tea", quantity=1))
        .when(MySample.add, add("tea", 2))
        .then(stored.ItemAdded(item="tea", quantity=2), reply=api.MySampleContents(items={"tea": 3}))
    )


def test_nothing_cannot_be_added() -> None:
    scenario(MySample, "ada").when(MySample.add, add("tea", 0)).then_rejected(Code.INVALID_ARGUMENT)


def test_a_host_still_has_the_items_after_a_day() -> None:
    with start_host() as host:
        host.call(api.MySampleClient.add(add("tea", 2)))
        host.advance(timedelta(days=1))
        assert host.call(api.MySampleClient.get(api.GetMySample(id="ada"))).items == {"tea": 2}
