"""An HTTP/1.1 server for WSGI applications (PEP 3333) behind Rubato's gateway, with one thread per connection."""
from __future__ import annotations

import http.server
import io
import os
import re
import selectors
import signal
import socket
import socketserver
import sys
import threading
import traceback
import urllib.parse

import rubato_prefix

TYPE_CHECKING = False  # type checkers take it for true; importing typing would slow down cold starts
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from typing import IO, Any
    Application = Callable[[dict[str, Any], Callable[..., Any]], Iterable[bytes]]

BACKLOG = 4096  # connections that wait for accept; the kernel drops more, and the client retries after a second
BLOCK_BYTES = 64 << 10  # the size of one read, and the limit of a line in a chunked body
SPOOL_BYTES = 1 << 20  # a buffered request body that is larger goes to a temporary file

CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})[ \t]*(?:;.*)?\r\n")
HEADER_LINE = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+: [^\r\n\0]*")
STATUS = re.compile(r"[1-9][0-9][0-9](?: [^\r\n\0]*)?")
HOP_BY_HOP = ("connection", "keep-alive", "transfer-encoding")


class Disconnected(ConnectionError):
    """The client has left, or its request body is malformed."""


class Body(io.RawIOBase):
    """A request body, read from the connection as the application asks for it. A length of None means chunked."""

    def __init__(self, source: io.BufferedIOBase, length: int | None) -> None:
        self.source = source
        self.left = length or 0  # bytes of the body, or of the current chunk
        self.more_chunks = length is None
        self.broken = False

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self.require(not self.broken)
        if self.left == 0 and self.more_chunks:
            self.next_chunk()
        if self.left == 0:
            return 0
        data = self.source.read1(min(self.left, len(buffer)))
        self.require(bool(data))
        buffer[:len(data)] = data
        self.left -= len(data)
        if self.left == 0 and self.more_chunks:
            self.require(self.source.read(2) == b"\r\n")
        return len(data)

    def next_chunk(self) -> None:
        size = CHUNK_SIZE.fullmatch(self.source.readline(BLOCK_BYTES))
        self.require(size is not None)
        self.left = int(size[1], 16) if size else 0
        if self.left == 0:
            self.more_chunks = False
            while (trailer := self.source.readline(BLOCK_BYTES)) != b"\r\n":  # WSGI has no trailers
                self.require(bool(trailer))

    def require(self, condition: bool) -> None:
        """Keeps the application from taking a part of the body for all of it."""
        if not condition:
            self.broken = True
            raise Disconnected("the request body is incomplete")

    def drain(self) -> None:
        """Skips what the application has not read, so that the connection can carry the next request."""
        while (self.left or self.more_chunks or self.broken) and self.readinto(bytearray(BLOCK_BYTES)):
            pass


class Response:
    """Frames what an application returns."""

    def __init__(self, connection: socket.socket, head_only: bool, prefix: str = "", host: str = "") -> None:
        self.connection, self.head_only, self.prefix, self.host = connection, head_only, prefix, host
        self.status = ""
        self.lines: list[str] = []
        self.left: int | None = None  # bytes that Content-Length still promises
        self.sent = self.chunked = self.bodiless = False

    def start(self, status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], None]:
        """The start_response of WSGI."""
        if exc_info and self.sent:
            raise exc_info[1].with_traceback(exc_info[2])
        if self.prefix:
            headers = [(name, rubato_prefix.relocate(value, self.prefix, self.host) if name.lower() == "location"
                        else value) for name, value in headers]
        lines = [f"{name}: {value}" for name, value in headers if name.lower() not in HOP_BY_HOP]
        if not STATUS.fullmatch(status) or not all(map(HEADER_LINE.fullmatch, lines)):
            raise ValueError(f"invalid status or header in the response {status!r}")
        self.status, self.lines = status, lines
        self.left = next((int(value) for name, value in headers if name.lower() == "content-length"), None)
        return self.write

    def head(self, length: int | None) -> bytes:
        """Returns the status line and the headers. length is that of the whole body, if it is known."""
        if not self.status:
            raise RuntimeError("the application did not call start_response")
        lines = [f"HTTP/1.1 {self.status[:3]} {self.status[4:]}", *self.lines]
        no_content = self.status[:3] in ("204", "304")
        self.bodiless = self.head_only or no_content
        if self.left is None and not no_content:
            if length or length == 0 and not self.head_only:  # an empty body for HEAD says nothing about GET's
                self.left = length
                lines.append(f"Content-Length: {length}")
            elif not self.head_only:
                self.chunked = True
                lines.append("Transfer-Encoding: chunked")
        return "\r\n".join([*lines, "", ""]).encode("latin-1")

    def write(self, data: bytes, length: int | None = None) -> None:
        """Sends a chunk of the body, and the head before the first one."""
        out = b"" if self.sent else self.head(length)
        if self.left is not None:
            data = data[:self.left]  # more would be taken for the next response
            self.left -= len(data)
        if data and not self.bodiless:
            out += b"%x\r\n%b\r\n" % (len(data), data) if self.chunked else data
        self.send(out)

    def send(self, data: bytes) -> None:
        self.sent = True
        try:
            if data:
                self.connection.sendall(data)
        except OSError as error:
            raise Disconnected("the client has closed the connection") from error

    def write_all(self, chunks: Iterable[bytes]) -> None:
        length = sum(map(len, chunks)) if isinstance(chunks, (list, tuple)) else None
        for data in chunks:
            self.write(data, length)
            if self.bodiless:  # the body may be endless
                return
        self.write(b"", 0)
        if self.chunked:
            self.send(b"0\r\n\r\n")
        elif self.left and not self.bodiless:
            raise RuntimeError(f"the response is {self.left} bytes shorter than its Content-Length")


class Handler(http.server.BaseHTTPRequestHandler):
    """Serves the requests of one connection."""
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Server

    def __getattr__(self, name: str) -> Callable[[], None]:
        """The base class calls do_METHOD. The application decides which methods exist."""
        if not name.startswith("do_"):
            raise AttributeError(name)
        return self.serve

    def serve(self) -> None:
        length = self.headers.get("Content-Length", "0")
        if not (length.isascii() and length.isdigit()):
            self.send_error(400, "Invalid Content-Length")
            return
        chunked = "chunked" in self.headers.get("Transfer-Encoding", "").lower()
        body = Body(self.rfile, None if chunked else int(length))
        self.server.count(1)
        try:
            self.respond(body)
        finally:
            self.server.count(-1)
        if not self.close_connection:
            body.drain()

    def respond(self, body: Body) -> None:
        prefix = self.headers.get("X-Forwarded-Prefix", "").rstrip("/")
        response = Response(self.connection, self.command == "HEAD", prefix, self.headers.get("Host", ""))
        try:
            env = self.environ(prefix if rubato_prefix.VISIBLE else "")
            env["wsgi.input"] = stream = self.open_input(body, env)
            with stream:
                chunks = self.server.application(env, response.start)
                try:
                    response.write_all(chunks)
                finally:
                    getattr(chunks, "close", lambda: None)()
        except Disconnected:
            self.close_connection = True
        except Exception:
            traceback.print_exc()
            if response.sent:
                self.close_connection = True  # half a response must not look complete
                return
            response = Response(self.connection, self.command == "HEAD")
            response.start("500 Internal Server Error", [("Content-Type", "text/plain")])
            response.write_all([b"the function failed; its log has the reason\n"])

    def open_input(self, body: Body, env: dict[str, Any]) -> IO[bytes]:
        """Returns wsgi.input. A chunked body is buffered for applications that need its length."""
        if not body.more_chunks or self.server.streams_chunked:
            return io.BufferedReader(body, BLOCK_BYTES)
        import shutil
        import tempfile
        spool = tempfile.SpooledTemporaryFile(SPOOL_BYTES)
        shutil.copyfileobj(body, spool, BLOCK_BYTES)
        env["CONTENT_LENGTH"] = str(spool.tell())
        spool.seek(0)
        return spool

    def environ(self, prefix: str) -> dict[str, Any]:
        header = self.headers.get
        path, _, query = self.path.partition("?")
        # Flask and Bottle route //admin and /%2Fadmin as /admin, so middleware must see them like that, too.
        path = "/" + urllib.parse.unquote(path, "latin-1").lstrip("/")
        scheme = "https" if header("X-Forwarded-Proto", "").lower().startswith("https") else "http"
        host, colon, port = header("Host", "localhost").rpartition(":")
        if not colon or not port.isdigit():
            host, port = host + colon + port, "443" if scheme == "https" else "80"
        env: dict[str, Any] = {
            "REQUEST_METHOD": self.command, "SERVER_PROTOCOL": self.request_version,
            "SCRIPT_NAME": urllib.parse.unquote(prefix, "latin-1"), "PATH_INFO": path, "QUERY_STRING": query,
            "SERVER_NAME": host, "SERVER_PORT": port,
            "REMOTE_ADDR": header("X-Rubato-Remote-Addr") or self.client_address[0],
            "CONTENT_TYPE": header("Content-Type", ""),
            "wsgi.version": (1, 0), "wsgi.url_scheme": scheme, "wsgi.errors": sys.stderr, "wsgi.input_terminated": True,
            "wsgi.multithread": True, "wsgi.multiprocess": True, "wsgi.run_once": False,
        }
        if "Transfer-Encoding" not in self.headers:
            env["CONTENT_LENGTH"] = header("Content-Length", "0")
        for name, value in self.headers.items():
            key = "HTTP_" + name.upper().replace("-", "_")
            if key in ("HTTP_CONTENT_TYPE", "HTTP_CONTENT_LENGTH", "HTTP_TRANSFER_ENCODING"):
                continue
            # X_Real_IP has the same key as X-Real-IP, which a proxy may have set.
            if "_" in name and (key.startswith(("HTTP_X_RUBATO_", "HTTP_X_FORWARDED_")) or
                                name.replace("_", "-") in self.headers):
                continue
            env[key] = env[key] + ("; " if key == "HTTP_COOKIE" else ",") + value if key in env else value
        return env

    def log_message(self, format: str, *args: Any) -> None:
        """Rubato records the calls, so the log is the application's."""


def block_sigterm() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])


def unblock_sigterm() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])


class Server(socketserver.ThreadingTCPServer):
    """Listens on a port. Create it in the main thread."""
    allow_reuse_address = daemon_threads = True
    request_queue_size = BACKLOG

    def __init__(self, application: Application, port: int) -> None:
        super().__init__(("", port), Handler)
        self.application = application
        # Werkzeug (Flask) reads a body to its end. PEP 3333 lets others, like Django, take no length for no body.
        self.streams_chunked = "werkzeug" in sys.modules and "django" not in sys.modules
        self.running = 0  # requests
        self.changed = threading.Condition()
        self.stopping = False
        signal.signal(signal.SIGTERM, self.stop)
        # Only the main thread runs that handler, and it does not wake up if another thread receives the signal.
        self.signaled, self.notify = socket.socketpair()
        self.notify.setblocking(False)
        signal.set_wakeup_fd(self.notify.fileno())
        # A process that the application forks shares the socket, and must not shut it down. Until its handler is
        # reset, SIGTERM stays blocked, or it would be lost.
        os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
        os.register_at_fork(before=block_sigterm, after_in_parent=unblock_sigterm, after_in_child=unblock_sigterm)

    def stop(self, *_: object) -> None:
        if not self.stopping:
            self.stopping = True
            self.socket.shutdown(socket.SHUT_RDWR)  # wakes run

    def count(self, change: int) -> None:
        with self.changed:
            self.running += change
            self.changed.notify()

    def run(self, wake_main: "Callable[[], object]" = lambda: None) -> None:
        """Serves until SIGTERM, and then until the running requests are complete. Outside of the main thread, pass
        wake_main: it is called after each signal, and must make that thread run Python code."""
        with selectors.PollSelector() as selector:
            selector.register(self.socket, selectors.EVENT_READ)
            selector.register(self.signaled, selectors.EVENT_READ)
            while not self.stopping:
                if all(key.fileobj is self.socket for key, _ in selector.select()):
                    self.handle_request()
                else:
                    self.signaled.recv(64)
                    wake_main()
        with self.changed:
            self.changed.wait_for(lambda: self.running == 0)

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):
            traceback.print_exc()
