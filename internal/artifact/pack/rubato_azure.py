"""Runs a custom handler of Azure Functions that takes invocation payloads, as a WSGI application.

"rubato deploy" adds this file to the package, with the handler's command and routes in rubato_azure.json.
"""
from __future__ import annotations

import atexit
import base64
import datetime
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import threading
import time
import urllib.parse
import uuid
import wsgiref.util
from collections.abc import Callable
from typing import Any

MAX_BODY_BYTES = 100 << 20  # as on Azure; a larger request gets 413
CONNECT_INTERVAL_SECONDS = 0.005


def start_handler(command: str) -> int:
    """Starts the handler, and returns its port when it listens. The node limits the wait."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port: int = free.getsockname()[1]
    handler = subprocess.Popen(command, shell=True, env={**os.environ, "PORT": str(port)})

    def watch() -> None:
        status = handler.wait()
        print(f"rubato: the custom handler exited with status {status}", file=sys.stderr)
        os._exit(status & 0xFF)
    threading.Thread(target=watch, daemon=True).start()
    while True:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                atexit.register(handler.wait)  # it receives SIGTERM, too, and may need time
                return port
        time.sleep(CONNECT_INTERVAL_SECONDS)


def is_disabled(name: str) -> bool:
    """Reads the settings of Azure that turn a function off. On Linux they may have '_' in place of '.'."""
    listed = {f"azurefunctionsjobhost__functions__{i}": entry for i, entry in enumerate(SETTINGS.get("listed", []))}
    listed.update((key.lower(), entry) for key, entry in os.environ.items()
                  if key.lower().startswith("azurefunctionsjobhost__functions__"))
    if listed and name.lower() not in map(str.lower, listed.values()):
        return True
    keys = (f"azurewebjobs.{name}.disabled".lower(), f"azurewebjobs_{name}_disabled".lower())
    return any(key.lower() in keys and value.lower() in ("true", "1") for key, value in os.environ.items())


def route(method: str, path: str) -> tuple[dict[str, Any], dict[str, str]] | None:
    """Returns the function for a request, and the parameters of its route."""
    for function in ENABLED:
        found = re.fullmatch(function["pattern"], path.rstrip("/"), re.IGNORECASE)
        if found and method in map(str.upper, function["methods"] or [method]):
            return function, {**function["defaults"], **{k: v for k, v in found.groupdict().items() if v}}
    return None


def payload(env: dict[str, Any], function: dict[str, Any], params: dict[str, str], body: bytes) -> dict[str, Any]:
    headers = {key[5:].replace("_", "-").title(): value for key, value in env.items() if key.startswith("HTTP_")}
    if kind := env.get("CONTENT_TYPE", ""):
        headers["Content-Type"] = kind
    query = {k: ",".join(v) for k, v in urllib.parse.parse_qs(env["QUERY_STRING"], keep_blank_values=True).items()}
    request = {
        "Url": wsgiref.util.request_uri(env), "Method": env["REQUEST_METHOD"], "Query": query, "Params": params,
        "Headers": {name: [value] for name, value in headers.items()}, "Identities": [],
    }
    if body:
        binary = kind.lower().startswith(("application/octet-stream", "multipart/"))
        request["Body"] = base64.b64encode(body).decode() if binary else body.decode(errors="replace")
    system = {
        "MethodName": function["name"], "RandGuid": str(uuid.uuid4()),
        "UtcNow": datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
    }
    metadata = {**params, "Query": query, "Headers": headers, "sys": system}
    return {"Data": {function["request"]: request}, "Metadata": metadata}


def invoke(name: str, document: dict[str, Any]) -> dict[str, Any]:
    connection = http.client.HTTPConnection("127.0.0.1", PORT)
    try:
        connection.request("POST", "/" + urllib.parse.quote(name), json.dumps(document).encode(), {
            "Content-Type": "application/json", "X-Azure-Functions-InvocationId": str(uuid.uuid4())})
        response = connection.getresponse()
        body = response.read()
    finally:
        connection.close()
    if response.status // 100 != 2:
        raise RuntimeError(f"the custom handler responded to POST /{name} with {response.status}: {body[:200]!r}. "
                           "If it takes plain HTTP requests, set enableProxyingHttpRequest in host.json")
    return lower_keys(json.loads(body or b"{}") or {})


def lower_keys(document: dict[str, Any]) -> dict[str, Any]:
    """Azure reads the names of fields in any case."""
    return {key.lower(): value for key, value in document.items()}


def response_of(result: dict[str, Any], output: str) -> tuple[int, dict[str, Any], bytes]:
    """Returns the status, the headers and the body in the handler's result."""
    value = result.get("returnvalue") if output == "$return" else (result.get("outputs") or {}).get(output)
    if value is None:
        return 200 if output else 204, {}, b""
    document = value
    if isinstance(value, str) and value.lstrip().startswith("{"):
        try:
            document = json.loads(value)
        except ValueError:
            pass  # it is the body
    fields = lower_keys(document) if isinstance(document, dict) else {}
    if not fields.keys() & {"body", "statuscode", "headers"} and (output == "$return" or not fields):
        fields = {"body": value}
    headers = {name.title(): text for name, text in (fields.get("headers") or {}).items()}
    body = fields.get("body")
    if body is not None:
        text = isinstance(body, str)
        headers.setdefault("Content-Type", ("text/plain" if text else "application/json") + "; charset=utf-8")
        body = body if text else json.dumps(body)
    headers.pop("Content-Length", None)
    return int(fields.get("statuscode") or fields.get("status") or 200), headers, (body or "").encode()


def handle(env: dict[str, Any]) -> tuple[int, dict[str, Any], bytes]:
    found = route(env["REQUEST_METHOD"], env["PATH_INFO"].encode("latin-1").decode(errors="replace"))
    if not found:
        return 404, {"Content-Type": "text/plain"}, b"no function has this route and method\n"
    length = int(env.get("CONTENT_LENGTH") or 0)
    if length > MAX_BODY_BYTES:
        return 413, {"Content-Type": "text/plain"}, b"the request body is larger than %d bytes\n" % MAX_BODY_BYTES
    function, params = found
    result = invoke(function["name"], payload(env, function, params, env["wsgi.input"].read(length)))
    for line in result.get("logs") or []:
        print(line)
    return response_of(result, function["output"])


def application(env: dict[str, Any], start_response: Callable[..., Any]) -> list[bytes]:
    status, headers, body = handle(env)
    headers = {**{name.title(): value for name, value in SETTINGS.get("headers", {}).items()}, **headers}
    start_response(f"{status} {http.client.responses.get(status, '')}", [
        (name, str(value)) for name, values in headers.items()
        for value in (values if isinstance(values, list) else [values])])
    return [body]


with open(os.path.join(os.path.dirname(__file__), "rubato_azure.json"), encoding="utf-8") as file:
    SETTINGS = json.load(file)
PORT = start_handler(SETTINGS["command"])
ENABLED = [function for function in SETTINGS["functions"] if not is_disabled(function["name"])]
