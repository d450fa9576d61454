"""A handler and a WSGI application that make the nested calls that their payload describes."""

import json
import os
from collections.abc import Callable
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urljoin
from urllib.request import Request, urlopen


def send(
    url: str, body: bytes | None, headers: dict[str, str], polls: bool
) -> dict[str, Any]:
    try:
        response = urlopen(Request(url, body, headers))
    except HTTPError as error:
        response = error
    with response:
        text = response.read().decode()
        if response.status == 202 and polls:
            location = urljoin(url, response.headers["Location"])
            while json.loads(text)["state"] == "pending":
                text = send(location, None, {}, False)["body"]
        return {"status": response.status, "body": text}


def handler(event: dict[str, Any], context: object) -> Any:
    """Sends "send" to the route "to". Without that, it sends the event itself, which loops."""
    if "to" not in event:
        return event
    url = event.get("base") or os.environ["RUBATO_CALLS_URL"]
    if event["to"] == "":
        return {"body": url}
    hops = event.get("hops", 0)
    body = json.dumps(event.get("send", event | {"hops": hops + 1})).encode()
    result = send(url + event["to"], body, event.get("headers", {}), "send" in event)
    if "send" in event or result["status"] != 200:
        return result | {"hops": hops}
    return json.loads(result["body"])


def app(
    environ: dict[str, Any], start_response: Callable[[str, list[Any]], object]
) -> list[bytes]:
    event = json.loads(environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"])))
    result = json.dumps(handler(event, None)).encode()
    start_response("200 OK", [])
    return [result]
