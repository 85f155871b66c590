"""Members sign up, and edit their public pages."""

from . import members, site

__all__ = ["members", "site"]
