"""Runs on a schedule. The event has the time of the tick, even if the call starts late."""

from typing import Any

import ledger


def handler(event: dict[str, Any], context: Any) -> None:
    ledger.record("report", context, tick=event["time"])
