"""The data of replicated entities. The class of an entity declares them as a dataclass declares its fields:

    class Article(Replicated, api.Articles, journal="article"):
        views: Counter
        tags: Set[str]
        ratings: Map[str, Register[int]]

Keys, elements and the values of registers are `str`, `bytes`, `bool`, `int` (64 bits, signed), `float` or messages. A change
that would exceed a limit of the host changes nothing, and raises `Rejected` with RESOURCE_EXHAUSTED.
"""

from stead._contract import Tally
from stead.replicated.collections import GrowSet, Map, Set
from stead.replicated.entity import Replicated
from stead.replicated.place import Record
from stead.replicated.values import Clock, Counter, Flag, GrowCounter, Register, Votes

__all__ = [
    "Clock",
    "Counter",
    "Flag",
    "GrowCounter",
    "GrowSet",
    "Map",
    "Record",
    "Register",
    "Replicated",
    "Set",
    "Tally",
    "Votes",
]
