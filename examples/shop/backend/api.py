"""The API: POST /orders accepts an order, and starts the chain with an asynchronous call of charge."""

import json
import os
import uuid
from base64 import b64decode
from typing import Any
from urllib.parse import parse_qsl
from urllib.request import Request, urlopen


def handler(event: dict[str, Any], context: object) -> dict[str, Any]:
    if (event["requestContext"]["http"]["method"], event["rawPath"]) != ("POST", "/orders"):
        return respond(404, error="want POST /orders")
    body = event.get("body", "")
    form = dict(parse_qsl(b64decode(body).decode(errors="replace") if event.get("isBase64Encoded") else body))
    if "item" not in form:
        return respond(400, error="want a form with the field item")
    order = {"order": uuid.uuid4().hex[:12], "item": form["item"], "card": form.get("card", "valid")}
    enqueue("charge", order)
    return respond(202, order=order["order"])


def enqueue(function: str, payload: dict[str, str]) -> None:
    """Returns once the call is on disk."""
    headers = {"Prefer": "respond-async"}
    if token := os.environ.get("GATEWAY_TOKEN"):
        headers["Authorization"] = f"Bearer {token}"
    url = f"{os.environ['GATEWAY_URL']}/v1/functions/{function}/invoke"
    urlopen(Request(url, json.dumps(payload).encode(), headers), timeout=20).close()


def respond(status: int, **body: str) -> dict[str, Any]:
    return {"statusCode": status, "headers": {"Content-Type": "application/json"}, "body": json.dumps(body) + "\n"}
