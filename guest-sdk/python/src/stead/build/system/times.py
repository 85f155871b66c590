"""Gives `time.strftime`, which `datetime` uses too, the results of glibc. The C library of the interpreter has fewer directives
and flags, and answers a format with any other with an empty text."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from typing import Any

#: Both libraries write these alike, in years of four digits.
PLAIN = re.compile(r"(?:[^%]|%[aAbBcCdDeFgGhHIjmMnprRStTuUVwWxXyY%])*+")
DIRECTIVE = re.compile(r"%([-_0^#]*)([0-9]*)([EO]?)([\x01-\x7f]?)")
#: The least number of digits.
DIGITS = {**dict.fromkeys("CGuwY", 1), **dict.fromkeys("degHIklmMSUVWy", 2), "j": 3}
NAMES = frozenset("aAbBh")
COMPOSED = {"c": "%a %b %e %H:%M:%S %Y", "F": "%Y-%m-%d"}
#: The letters that may follow each modifier. It changes nothing in the C locale.
LETTERS = {
    "": {*DIGITS, *NAMES, *"cDFnpPrRstTxXzZ%"},
    "E": set("cCnpPrRstTuxXyYzZ%"),
    "O": set("bBCdegGhHIjklmMnpPrRsStTuUVwWyzZ%"),
}

_native: Callable[..., str] = time.strftime


def strftime(format: str, /, *given: Any) -> str:
    # It checks the arguments.
    _native("" if isinstance(format, str) else format, *given)
    at = given[0] if given else time.localtime()
    if 1000 <= at[0] <= 9999 and PLAIN.fullmatch(format):
        return _native(format, at)
    return DIRECTIVE.sub(lambda directive: _written(directive, at), format)


def _written(directive: re.Match[str], at: Any) -> str:
    flags, digits, modifier, letter = directive.groups()
    pad, width = flags.replace("^", "").replace("#", "")[-1:], int(digits or 0)
    fill = "0" if pad == "0" else " "
    if letter not in LETTERS[modifier]:
        return (directive[0].upper() if "^" in flags else directive[0]).rjust(width, fill)
    if letter in DIGITS:
        number = int(_native("%" + {"k": "H", "l": "I"}.get(letter, letter), at))
        return _number(number, DIGITS[letter], width, pad or ("_" if letter in "ekl" else "0"))
    if letter == "z":
        if at[8] < 0:
            return ""
        offset = getattr(at, "tm_gmtoff", None) or 0
        hours, minutes = divmod(abs(offset) // 60, 60)
        return ("-" if offset < 0 else "+").rjust(width, fill) + _number(hours * 100 + minutes, 4, width, pad)
    if letter == "Z":
        text = getattr(at, "tm_zone", None) or ("" if at[8] < 0 else time.tzname[at[8] > 0])
    elif letter in COMPOSED:
        text = strftime(COMPOSED[letter], at)
    else:
        text = _native("%p" if letter == "P" else f"%{letter}", at)
    if letter == "P" or ("#" in flags and letter in ("p", "Z")):
        text = text.lower()
    elif "^" in flags or ("#" in flags and letter in NAMES):
        text = text.upper()
    return text.rjust(width, fill)


def _number(number: int, digits: int, width: int, pad: str) -> str:
    text = str(number)
    if pad == "-":
        return text.rjust(width)
    return text.rjust(max(digits, width)) if pad == "_" else text.zfill(max(digits, width))


def install() -> None:
    """The interpreter has `time` built in, so no import could adjust it."""
    # Like the function in C, it does not become a method in a class.
    vars(time)["strftime"] = staticmethod(strftime)
