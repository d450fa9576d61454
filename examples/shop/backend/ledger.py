"""The shop's own record of what has run."""

import json
import os
from typing import Any
from urllib.request import urlopen


def record(step: str, context: Any, **subject: str) -> None:
    """Logs one line of JSON for a run, and posts it to LEDGER_URL if that is set."""
    line = json.dumps({"step": step, **subject, "request_id": context.aws_request_id})
    print(line)
    if url := os.environ.get("LEDGER_URL"):
        urlopen(url, f"{line}\n".encode(), timeout=10).close()
