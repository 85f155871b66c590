"""A ticket shop with the samples of the manual. `examples/manual` is the same in Rust."""

from .booking import Booking
from .follower import Follower
from .foyer import Foyer
from .listing import Rewarder, Table
from .office import Clerk, Mailer
from .reminder import Reminder
from .review import Review
from .show import Show
from .till import Till
from .user import Name, User
from .wallet import Wallet

__all__ = [
    "Booking",
    "Clerk",
    "Follower",
    "Foyer",
    "Mailer",
    "Name",
    "Reminder",
    "Review",
    "Rewarder",
    "Show",
    "Table",
    "Till",
    "User",
    "Wallet",
]
