"""Waits as for another service, so that a call needs a slot but no core."""

import time


def handler(event: object, context: object) -> dict[str, int]:
    time.sleep(0.3)
    return {}
