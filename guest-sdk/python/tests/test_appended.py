"""Views with an APPEND child table."""

from __future__ import annotations

import importlib
from pathlib import Path

import pytest
from google.protobuf import descriptor_pb2 as pb
from stead import Message, View
from stead.build.generate import Generator
from stead.message import field
from stead.service import Service
from stead.testing import fold_view


class Bid(Message, name="test.Bid"):
    cents: int = field(1, "int32")


class BidTwice(Message, name="test.BidTwice"):
    cents: int = field(1, "int32")


class Lot(Message, name="test.Lot"):
    bids: list[Bid] = field(1, lambda: Bid, repeated=True, appended=True)
    kept: list[Bid] = field(2, lambda: Bid, repeated=True)


class Lots(Service, name="test.Lots"):
    pass


def one_by_one(old: BidTwice) -> list[Bid]:
    return bids(old.cents, old.cents + 1)


class Table(View, Lots, journal="lot", older=[one_by_one]):
    def update(self, entity_id: str, row: Lot | None, event: Bid) -> Lot | None:
        row = row or Lot()
        assert row.bids == []
        if event.cents > 0:
            row.bids.append(event)
            row.kept.append(event)
        return None if event.cents < 0 else row


def bids(*amounts: int) -> list[Bid]:
    return [Bid(cents=cents) for cents in amounts]


def lot(*amounts: int) -> Lot:
    return Lot(bids=bids(*amounts), kept=bids(*amounts))


def test_update_gets_the_field_empty_and_the_test_sees_all_elements() -> None:
    assert fold_view(Table, "kettle", *bids(1, 0, 2, 3, 0)) == lot(1, 2, 3)


def test_an_older_event_that_becomes_several_appends_for_each() -> None:
    assert fold_view(Table, "kettle", BidTwice(cents=1), BidTwice(cents=5)) == lot(1, 2, 5, 6)


def test_an_older_event_cannot_both_delete_the_row_and_append() -> None:
    def anew(old: BidTwice) -> list[Bid]:
        return bids(-1, 1)

    class Replaced(Service, name="test.Replaced"):
        pass

    class Replacing(View, Replaced, journal="lot", older=[anew]):
        def update(self, entity_id: str, row: Lot | None, event: Bid) -> Lot | None:
            return None if event.cents < 0 else lot(event.cents)

    assert fold_view(Replacing, "kettle", BidTwice()) == lot(1)
    with pytest.raises(ValueError, match="BidTwice deletes the row and makes a new one"):
        fold_view(Replacing, "kettle", *bids(2), BidTwice())


def test_the_elements_go_with_their_row() -> None:
    assert fold_view(Table, "kettle", *bids(1, 2, -1)) is None
    assert fold_view(Table, "kettle", *bids(1, 2, -1, 3)) == lot(3)


def test_the_generator_marks_only_appended_fields(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = pb.FileDescriptorProto(name="lots.proto", syntax="proto3")
    row = file.message_type.add(name="Row")
    for mode, name in enumerate(["plain", "replaced", "appended"]):
        made = row.field.add(name=name, number=mode + 1, type=11, type_name=".Row", label=3)
        # `(stead.child_table)`
        made.options.MergeFromString(b"\x80\xe9\x18" + bytes([mode]))
    Generator(pb.FileDescriptorSet(file=[file]).SerializeToString()).write(tmp_path / "child_tables")
    monkeypatch.syspath_prepend(tmp_path)
    fields = importlib.import_module("child_tables.lots").Row.__fields__
    assert [it.attribute for it in fields if it.appended] == ["appended"]
