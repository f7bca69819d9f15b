"""A live web page that shows a flock's status, and a feed that streams your service's events to browsers."""

from flocktime.web._feed import EventFeed
from flocktime.web._live_page import LivePage

__all__ = ["EventFeed", "LivePage"]
