"""The models of the compatibility tests: each command lists the steps to take. `tests/guests/tck-model` is the same in Rust."""

from .action import Acting, Other, Passing
from .data import Article
from .event_sourced import Configured, Model, Two
from .reader import Consumer, Rows
from .value import ConfiguredText, ModelText, TwoText
from .workflow import Steps

__all__ = [
    "Acting",
    "Article",
    "Configured",
    "ConfiguredText",
    "Consumer",
    "Model",
    "ModelText",
    "Other",
    "Passing",
    "Rows",
    "Steps",
    "Two",
    "TwoText",
]
