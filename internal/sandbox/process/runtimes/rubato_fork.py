"""Makes what a handler's imports have left usable in forked workers: open files, event loops and OpenMP."""
import fcntl
import gc
import os
import stat
import sys

TYPE_CHECKING = False  # importing typing would slow the start
if TYPE_CHECKING:
    from collections.abc import Callable
    from ctypes import CDLL
    from typing import Any

OMP_PAUSE_SOFT = 1  # from omp.h
O_PATH = getattr(os, "O_PATH", 0)  # portable builds of Python may lack it


def warn(message: str) -> None:
    print(f"[WARNING] {message}", file=sys.stderr, flush=True)


def descriptors(is_kind: "Callable[[int], bool]") -> "list[int]":
    """Returns the open descriptors whose mode satisfies is_kind, except for the standard streams."""
    found = []
    for fd in map(int, os.listdir("/proc/self/fd")):
        try:
            if fd > 2 and is_kind(os.fstat(fd).st_mode):
                found.append(fd)
        except OSError:  # that of the listing
            continue
    return found


def warn_of_shared_position(fd: int, reason: str) -> None:
    name = os.readlink(f"/proc/self/fd/{fd}")
    warn(f"all workers share one position in {name}: {reason}. If the handler seeks in it, open it there")


def reopen(fd: int) -> None:
    """Gives this process a private position in a file, also in a deleted one. Writers that do not append keep the
    shared position, or they would overwrite each other's output."""
    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    access = flags & os.O_ACCMODE
    if flags & O_PATH or access == os.O_WRONLY or access == os.O_RDWR and not flags & os.O_APPEND:
        return
    try:
        position = os.lseek(fd, 0, os.SEEK_CUR)
        private = os.open(f"/proc/self/fd/{fd}", flags & (os.O_ACCMODE | os.O_APPEND | os.O_SYNC))
        try:
            os.lseek(private, position, os.SEEK_SET)
            os.dup2(private, fd, os.get_inheritable(fd))
        finally:
            os.close(private)
    except OSError as e:
        warn_of_shared_position(fd, f"it cannot be reopened ({e.strerror})")


def event_loops() -> "list[Any]":
    """Returns the open event loops."""
    asyncio = sys.modules.get("asyncio")
    if not asyncio or not descriptors(stat.S_ISSOCK):  # the search is slow, and asyncio's loops have a socket pair
        return []
    # isinstance would evaluate lazy proxies, such as Django's settings.
    return [o for o in gc.get_objects() if issubclass(type(o), asyncio.AbstractEventLoop) and not o.is_closed()]


class IdleLoops:
    """Closes the selectors and wakeup sockets of event loops that watch nothing else, so that each worker can open
    its own. asyncio has no public API for this: a loop with other internals stays open, and is an obstacle."""

    def __init__(self) -> None:
        self.loops = [loop for loop in event_loops() if self.is_idle(loop)]
        policy = getattr(sys.modules.get("asyncio.events"), "_event_loop_policy", None)
        self.current = getattr(getattr(policy, "_local", None), "_loop", None)
        for loop in self.loops:
            loop._close_self_pipe()
            loop._selector.close()

    @staticmethod
    def is_idle(loop: "Any") -> bool:
        internals = ("_close_self_pipe", "_make_self_pipe", "_selector", "_signal_handlers", "_ssock", "_csock")
        return (all(hasattr(loop, name) for name in internals) and not loop.is_running()
                and not loop._signal_handlers and len(loop._selector.get_map()) == 1)

    def reopen(self) -> None:
        for loop in self.loops:
            loop._selector = type(loop._selector)()
            loop._make_self_pipe()
            if loop is self.current:  # Python 3.12 and later unset it in a child
                sys.modules["asyncio"].set_event_loop(loop)


def has_threads(pid: int) -> bool:
    return len(os.listdir(f"/proc/{pid}/task")) > 1


def stop_openmp() -> "list[CDLL]":
    """Stops the thread pools of GNU OpenMP, for which a worker would wait forever. The next parallel region starts a
    new one. It returns the libraries that are too old for that. LLVM's OpenMP and OpenBLAS handle forks themselves."""
    if not has_threads(os.getpid()):
        return []
    with open("/proc/self/maps", "rb") as maps:
        files = {os.fsdecode(line.split(None, 5)[-1].strip()) for line in maps}
    running = []
    for file in sorted(f for f in files if os.path.basename(f).startswith("libgomp")):  # wheels have renamed copies
        try:
            import ctypes
            library = ctypes.CDLL(file, os.RTLD_NOLOAD)
        except (ImportError, OSError) as e:
            warn(f"cannot stop the threads of {file}, so OpenMP may hang in workers: {e}")
            continue
        if hasattr(library, "omp_pause_resource_all"):
            library.omp_pause_resource_all(OMP_PAUSE_SOFT)
        elif hasattr(library, "omp_set_max_active_levels"):
            running.append(library)
    return running


def obstacle() -> str:
    """Names what a fork would break, if anything."""
    threading = sys.modules.get("threading")
    for thread in threading.enumerate() if threading else []:
        if threading and thread is not threading.main_thread():
            return f"the thread {thread.name!r} running, which workers would lack"
    if descriptors(stat.S_ISSOCK):
        gc.collect()  # it may be garbage
    loops = event_loops()
    wakeups = {s.fileno() for loop in loops if IdleLoops.is_idle(loop) for s in (loop._ssock, loop._csock)}
    if wakeups.issuperset(descriptors(stat.S_ISSOCK)):
        return ""
    if all(map(IdleLoops.is_idle, loops)):
        return "a socket open, which all workers would share"
    return "an asyncio event loop with a socket open, which all workers would share"


def prepare() -> "Callable[[], None]":
    """Call it before the first fork, if there is no obstacle. Each worker must call the function that it returns."""
    for fd in descriptors(stat.S_ISREG):
        if fcntl.fcntl(fd, fcntl.F_GETFL) & (os.O_ACCMODE | os.O_APPEND) == os.O_RDWR:
            warn_of_shared_position(fd, "it is open for reading and writing")
    loops, old_openmp = IdleLoops(), stop_openmp()

    def restore() -> None:
        for fd in descriptors(stat.S_ISREG):
            reopen(fd)
        loops.reopen()
        if old_openmp and has_threads(os.getppid()):  # OpenBLAS has stopped its threads by now
            for library in old_openmp:  # with one thread, it does not use its pool
                library.omp_set_num_threads(1)
                library.omp_set_max_active_levels(0)
    return restore
