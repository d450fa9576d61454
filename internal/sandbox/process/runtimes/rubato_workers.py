"""Runs several calls of a Python handler at once, in processes that are forked after its imports.

The first process is the supervisor. It runs no call, so that each worker starts from the state after the imports. It
forks whenever no worker is idle, kills a worker whose call has timed out, and reports the call of one that has exited.
"""
import gc
import io
import os
import select
import signal
import sys
import time

TYPE_CHECKING = False  # type checkers take it for true, like that of typing, which starts slowly
if TYPE_CHECKING:
    from collections.abc import Callable

GRACE_SECONDS = 1  # between a call's deadline and the kill, so that the node reports the timeout first


def flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except (AttributeError, OSError, ValueError):  # the function has replaced or closed it
            continue


class Worker:
    """A worker's pipe to the supervisor. Each message is one short write, so those of several workers do not mix."""

    def __init__(self, pipe: int) -> None:
        self.pipe = pipe
        numpy_random = sys.modules.get("numpy.random")  # the module random reseeds itself
        if numpy_random:
            numpy_random.seed()
        for stream in (sys.__stdout__, sys.__stderr__):  # unbuffered, print writes a line in several parts
            if isinstance(stream, io.TextIOWrapper) and not stream.closed:
                stream.reconfigure(line_buffering=True, write_through=False)

    def begin(self, call_id: str, deadline_ms: str) -> None:
        os.write(self.pipe, f"{os.getpid()} {deadline_ms} {call_id}\n".encode())

    def end(self) -> None:
        flush()
        os.write(self.pipe, f"{os.getpid()} 0 \n".encode())


class Supervisor:
    """Keeps up to limit workers. report gets the ID of a call whose worker has exited, and a message."""

    def __init__(self, limit: int, report: "Callable[[str, str], None]") -> None:
        self.limit, self.report = limit, report
        self.calls: "dict[int, str]" = {}  # by worker; empty while it is idle
        self.kill_times: "dict[int, float]" = {}  # of busy workers
        self.unused: "set[int]" = set()  # workers that have had no call yet
        self.events, self.events_in = os.pipe()
        self.signals, self.signals_in = os.pipe()
        self.received = b""

    def run(self) -> Worker:
        """Returns only in workers."""
        flush()
        gc.freeze()  # or each worker's garbage collector would copy all pages
        os.set_blocking(self.signals_in, False)
        wakeup = signal.set_wakeup_fd(self.signals_in)
        on_child = signal.signal(signal.SIGCHLD, lambda *_: None)
        while not self.fork_if_busy():
            self.wait()
        signal.signal(signal.SIGCHLD, on_child or signal.SIG_DFL)
        signal.set_wakeup_fd(wakeup)
        for fd in (self.events, self.signals, self.signals_in):
            os.close(fd)
        return Worker(self.events_in)

    def fork_if_busy(self) -> bool:
        """Returns whether this is a new worker."""
        if len(self.calls) >= self.limit or not all(self.calls.values()):
            return False
        try:
            pid = os.fork()
        except OSError as e:
            if not self.calls:
                raise
            print(f"[WARNING] cannot fork more than {len(self.calls)} workers: {e}", file=sys.stderr, flush=True)
            return False
        if pid:
            self.calls[pid] = ""
            self.unused.add(pid)
        return pid == 0

    def wait(self) -> None:
        timeout = max(min(self.kill_times.values()) - time.time(), 0) if self.kill_times else None
        exited = []
        if self.signals in select.select([self.events, self.signals], [], [], timeout)[0]:
            os.read(self.signals, 4096)
            exited = [os.waitpid(pid, os.WNOHANG) for pid in self.calls]
        self.read_events()  # after waitpid, to have the last message of each worker that has exited
        for pid, status in exited:
            if pid:
                self.remove(pid, status)
        for pid in [pid for pid, at in self.kill_times.items() if at <= time.time()]:
            del self.kill_times[pid]
            os.kill(pid, signal.SIGKILL)

    def read_events(self) -> None:
        while select.select([self.events], [], [], 0)[0]:
            *lines, self.received = (self.received + os.read(self.events, 65536)).split(b"\n")
            for line in lines:
                sender, deadline_ms, call_id = line.decode().split(" ", 2)
                pid = int(sender)
                if pid not in self.calls:  # a process that a handler has forked
                    continue
                self.calls[pid] = call_id
                self.unused.discard(pid)
                self.kill_times.pop(pid, None)
                if call_id:
                    self.kill_times[pid] = int(deadline_ms) / 1000 + GRACE_SECONDS

    def remove(self, pid: int, status: int) -> None:
        if pid in self.unused:  # so would its successors; the node fails all running calls, and replaces the sandbox
            sys.exit(1 if status else 0)
        self.kill_times.pop(pid, None)
        call_id = self.calls.pop(pid)
        if call_id and call_id not in self.calls.values():  # a retry has the same ID
            code = os.WTERMSIG(status) or os.WEXITSTATUS(status)
            how = "was killed by signal" if os.WIFSIGNALED(status) else "exited with status"
            self.report(call_id, f"the worker of call {call_id} {how} {code}")
