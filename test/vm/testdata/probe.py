"""A function that uses resources on request. The event names an action in "do", and has its arguments."""

import hashlib
import os
import socket
import subprocess
import sys
import threading
import time

held = []


def echo(text):
    print("echo", text)
    return text


def sleep(seconds):
    print("sleeping")
    time.sleep(seconds)
    return "slept"


def allocate(mb, seconds=0, hold=False):
    block = b"\1" * (mb << 20)
    time.sleep(seconds)
    if hold:
        held.append(block)
    return "allocated"


def allocate_in_child(mb):
    subprocess.run([sys.executable, "-c", f"b'1' * ({mb} << 20)"], check=True)
    return "allocated"


def write_file(mb):
    with open("/tmp/large", "wb") as f:
        for _ in range(mb):
            f.write(bytes(1 << 20))
    return "written"


def start_threads(count):
    """Returns how many threads started. They stay."""
    threading.stack_size(1 << 16)
    for started in range(count):
        try:
            threading.Thread(target=time.sleep, args=(3600,), daemon=True).start()
        except RuntimeError:
            return started
    return count


def compute(threads, seconds):
    """Returns the CPU seconds that it used. Hashing releases the interpreter's lock."""
    before, deadline, block = time.process_time(), time.monotonic() + seconds, bytes(1 << 20)

    def work():
        while time.monotonic() < deadline:
            hashlib.sha256(block)

    workers = [threading.Thread(target=work) for _ in range(threads)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    return time.process_time() - before


def connect(host, port):
    try:
        with socket.create_connection((host, port), 30) as connection:
            return connection.recv(7).decode()
    except OSError as error:
        return type(error).__name__


def read(path):
    try:
        with open(path) as f:
            return f.read()
    except OSError as error:
        return type(error).__name__


def pid():
    return os.getpid()


def lambda_handler(event, _):
    return globals()[event.pop("do")](**event)
