"""Has `locale.setlocale` refuse a locale that is not there. The interpreter's C library takes any name, to no effect."""

from __future__ import annotations

from typing import Any

# Released programs set American English, whose names of months and days are those of C.
KNOWN = ("", "C", "POSIX", "C.UTF-8", "C.utf8", "en_US", "en_US.UTF-8", "en_US.utf8")


def adjust(module: Any) -> None:
    native = module._setlocale

    def setlocale(category: int, name: Any = None, /) -> Any:
        # The answer to a query of `LC_ALL` has a name for each category, and can be set again.
        if isinstance(name, str) and not all(part in KNOWN for part in name.split(";")):
            raise module.Error(
                f"unsupported locale setting {name!r}: a function has only the locales C and C.UTF-8; "
                "format numbers and dates with the package Babel"
            )
        return native(category, name)

    module._setlocale = setlocale
