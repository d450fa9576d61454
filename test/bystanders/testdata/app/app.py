"""The applications of all scenarios. They sleep instead of computing, so that several clusters fit on one host."""

import json
import os
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

SANDBOX = os.urandom(8).hex()
current_customer = None


def handler(event, context):
    """Works for the milliseconds at the end of the text. It keeps the state of one customer."""
    global current_customer
    result = {"sandbox": SANDBOX, "started_ns": time.time_ns(), "loaded": event.get("customer") != current_customer}
    if result["loaded"]:
        time.sleep(2)
        current_customer = event.get("customer")
    time.sleep(int(event["text"].split()[-1]) / 1000)
    return result


def call_backend(event):
    """Returns whether the nested call has succeeded."""
    url = os.environ["RUBATO_CALLS_URL"] + "/v1/functions/backend/invoke"
    try:
        with urllib.request.urlopen(url, json.dumps(event).encode()):
            return True
    except urllib.error.HTTPError:
        return False


def crawl(event, context):
    """Passes its event to the backend 150 times, from eight threads."""

    def fetch(event):
        while not call_backend(event):
            time.sleep(1)

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(fetch, [event] * 150))
    return {"sandbox": SANDBOX}


def web(environ, start_response):
    """Leaves /report to the backend, and serves all other paths itself."""
    event = json.loads(environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"])))
    status = "200 OK"
    body = b"{}"
    if environ["PATH_INFO"] == "/report":
        status = "200 OK" if call_backend(event) else "503 Service Unavailable"
    else:
        body = json.dumps(handler(event, None)).encode()
    start_response(status, [("Content-Length", str(len(body)))])
    return [body]
