"""The function that all systems run. Sleeping stands for computing, so a process sleeps for one call at a time."""

import collections
import contextlib
import ctypes
import functools
import http.client
import threading
import time

MODELS_PER_PROCESS = 8
MODEL_BYTES = 20 << 20
M_MMAP_THRESHOLD = -3

ctypes.CDLL(None).mallopt(M_MMAP_THRESHOLD, 16 << 20)  # return a dropped model's memory at once
core = threading.Lock()
cache_lock = threading.Lock()
load_locks = {}
models = collections.OrderedDict()


def download(path):
    with contextlib.closing(http.client.HTTPConnection("198.51.100.2", 9000, timeout=60)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        assert response.status == 200, response.status
        return response.read()


def new_model():
    return {"weights": b"m" * MODEL_BYTES}


def load_model(key):
    download("/models/" + key)
    return new_model()


@functools.cache
def slowdown():
    """Returns how slow this machine is in the scene with unequal machines. The store knows that by its address."""
    return int(download("/slowdown"))


def load_object(key):
    return {"data": download("/data/" + key)}


def cached_model(key):
    with load_locks.setdefault(key, threading.Lock()):
        with cache_lock:
            if key in models:
                models.move_to_end(key)
                return models[key]
        download("/models/" + key)
        # Concurrent loads, and calls that still refer to a dropped model, must not exceed the process's memory.
        with cache_lock:
            if len(models) == MODELS_PER_PROCESS:
                models.popitem(last=False)[1].clear()
            models[key] = new_model()
            return models[key]


def compute(job, _state):
    factor = slowdown() if job.get("model", "").startswith("unequal") else 1
    with contextlib.nullcontext() if job.get("parallel") else core:
        time.sleep(job["ms"] * factor / 1000)
    return {}


def run(job):
    if "model" in job:
        return compute(job, cached_model(job["model"]))
    return compute(job, load_object(job["key"]) if "key" in job else {})


def reset():
    models.clear()
