"""asyncio in actions. A module has this package only if it uses asyncio."""

# First: in a component its import ends by importing the modules of this package.
import asyncio  # noqa: F401
