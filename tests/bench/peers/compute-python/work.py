"""The workloads of compute/work.mjs as one writes them in Python. Each returns a checksum of its result."""

import math
from collections import defaultdict
from dataclasses import dataclass
from decimal import ROUND_HALF_UP, Decimal
from pathlib import Path
from random import Random

from markdown import Markdown
from marshmallow import Schema, fields, validate

random = Random(1)


def random_below(limit: int) -> int:
    """Only `random()` gives the same numbers in every version of Python."""
    return int(random.random() * limit)


def pick(choices: list[str]) -> str:
    return choices[random_below(len(choices))]


@dataclass
class Payment:
    id: str
    customer: str
    status: str
    cents: int


STATUSES = ["paid", "paid", "paid", "refunded", "failed"]
PAYMENTS = [
    Payment(f"payment-{i}", f"customer-{random_below(60)}", pick(STATUSES), 100 + random_below(50_000))
    for i in range(500)
]


def statistics() -> int:
    paid = [payment for payment in PAYMENTS if payment.status == "paid"]
    amounts = [payment.cents for payment in paid]
    mean = sum(amounts) / len(amounts)
    variance = sum((cents - mean) ** 2 for cents in amounts) / len(amounts)
    totals: defaultdict[str, int] = defaultdict(int)
    for payment in paid:
        totals[payment.customer] += payment.cents
    return round(mean) + round(math.sqrt(variance)) + max(totals.values())


@dataclass
class Player:
    id: int
    score: int
    seconds: int


PLAYERS = [Player(i, random_below(5000), random_below(3600)) for i in range(2000)]


def sorting() -> int:
    ranking = sorted(PLAYERS, key=lambda player: (-player.score, player.seconds))
    return sum(player.id * place for place, player in enumerate(ranking[:10], 1))


class Line(Schema):
    sku = fields.String(required=True, validate=validate.Regexp(r"^[A-Z]{3}-\d{4}$"))
    name = fields.String(required=True, validate=validate.Length(1, 80))
    quantity = fields.Integer(required=True, validate=validate.Range(min=1))
    price = fields.Decimal(required=True, places=2)
    discount_percent = fields.Integer(load_default=0, validate=validate.Range(0, 100))


class Order(Schema):
    id = fields.UUID(required=True)
    email = fields.Email(required=True)
    currency = fields.String(required=True, validate=validate.OneOf(["EUR", "GBP", "USD"]))
    lines = fields.List(fields.Nested(Line), required=True, validate=validate.Length(min=1))


SCHEMA = Order()
CENT = Decimal("0.01")
ORDER = {
    "id": "7f3c9a1e-52b4-4d6a-9c1f-0e8d2b7a6c45",
    "email": "ada@example.com",
    "currency": "EUR",
    "lines": [
        {
            "sku": f"{pick(['KET', 'MUG', 'TEA'])}-{1000 + random_below(9000)}",
            "name": f"Product {i}",
            "quantity": 1 + random_below(9),
            "price": f"{1 + random_below(200)}.{10 + random_below(90)}",
            **({"discount_percent": 15} if i % 4 == 0 else {}),
        }
        for i in range(20)
    ],
}


def pricing() -> int:
    net = Decimal(0)
    for line in SCHEMA.load(ORDER)["lines"]:
        amount = line["price"] * line["quantity"]
        if line["discount_percent"]:
            amount = (amount - amount * line["discount_percent"] / 100).quantize(CENT, ROUND_HALF_UP)
        net += amount
    tax = (net * Decimal("0.19")).quantize(CENT, ROUND_HALF_UP)
    return int((net + tax) * 100)


ARTICLE = Path(__file__).with_name("article.txt").read_text()
RENDERER = Markdown(extensions=["fenced_code", "tables"])


def markdown() -> int:
    return len(RENDERER.reset().convert(ARTICLE))


QUERY, *DOCUMENTS = ([random_below(2001) / 1000 - 1 for _ in range(64)] for _ in range(101))


def dot(a: list[float], b: list[float]) -> float:
    return sum(x * y for x, y in zip(a, b, strict=True))


def similarity() -> int:
    return round(max(dot(QUERY, document) for document in DOCUMENTS) * 1e6)
