"""A web server that keeps several customers' models, and batches the requests for each.

Replace the class Model with your own. docs/guides/serving.md explains the rest.
"""

import functools
import json
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

MAX_MODELS = 8

device = threading.Lock()  # the GPU runs one batch at a time
cache_lock = threading.Lock()


class Model:
    """Stands for a model that loads slowly, and takes as long for a batch as for one input."""

    def __init__(self, customer: str) -> None:
        time.sleep(1)
        self.customer = customer

    def predict(self, texts: list[str]) -> list[dict[str, Any]]:
        time.sleep(0.1)
        return [{"total": len(text.split()), "customer": self.customer, "batch": len(texts)} for text in texts]


class Batcher:
    """Collects one customer's requests while the model is busy, and then runs them together."""

    def __init__(self, customer: str) -> None:
        self.model = functools.cache(lambda: Model(customer))
        self.turn = threading.Lock()
        self.waiting: list[tuple[str, Future[dict[str, Any]]]] = []

    def predict(self, text: str) -> dict[str, Any]:
        result: Future[dict[str, Any]] = Future()
        self.waiting.append((text, result))
        with self.turn:
            if not result.done():
                self.run_batch()
        return result.result()

    def run_batch(self) -> None:
        batch = self.waiting[:]
        del self.waiting[: len(batch)]
        try:
            model = self.model()  # a load blocks only this customer's requests
            with device:
                outputs = model.predict([text for text, _ in batch])
        except Exception as error:
            for _, result in batch:
                result.set_exception(error)
            return
        for (_, result), output in zip(batch, outputs, strict=True):
            result.set_result(output)


batcher_of = functools.lru_cache(MAX_MODELS)(Batcher)


def app(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    try:
        request = json.loads(environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"])))
        customer, text = str(request["customer"]), str(request["text"])
    except (KeyError, TypeError, ValueError):
        start_response("400 Bad Request", [("Content-Type", "text/plain")])
        return [b'want JSON with "customer" and "text"\n']
    with cache_lock:
        batcher = batcher_of(customer)
    body = json.dumps(batcher.predict(text)) + "\n"
    start_response("200 OK", [("Content-Type", "application/json")])
    return [body.encode()]
