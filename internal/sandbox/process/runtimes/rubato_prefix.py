"""What a WSGI or ASGI application sees of the prefix /function/NAME, which the gateway removes from the path.

By default it sees none, so a check of the request's path gives the same result at every URL of the function. Its
redirects get the prefix on their way out instead.
"""
from __future__ import annotations

import os
import re


def is_visible() -> bool:
    return os.environ.get("RUBATO_PATH_PREFIX") == "1"


VISIBLE = is_visible()  # from "rubato deploy --path-prefix"

# A path from the root, alone or after a host. Browsers also take /\ for the start of a host.
LOCATION = re.compile(r"(?P<origin>(?:https?:)?//(?P<host>[^/?#]*))?(?P<path>/(?![/\\]).*)", re.IGNORECASE)


def relocate(location: str, prefix: str, host: str) -> str:
    """Adds the prefix to a Location header that leads to the request's host, unless it names a function already."""
    url = LOCATION.fullmatch(location)
    if VISIBLE or not url or url["origin"] and url["host"].lower() != host.lower():
        return location
    path = url["path"]
    if path.startswith("/function/") or re.match(re.escape(prefix) + "([/?#]|$)", path):
        return location
    return (url["origin"] or "") + prefix + path
