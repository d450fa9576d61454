"""Serves the shop's page."""

from pathlib import Path
from typing import Any

PAGE = Path(__file__).with_name("index.html").read_text(encoding="utf-8")


def handler(event: object, context: object) -> dict[str, Any]:
    return {"statusCode": 200, "headers": {"Content-Type": "text/html; charset=utf-8"}, "body": PAGE}
