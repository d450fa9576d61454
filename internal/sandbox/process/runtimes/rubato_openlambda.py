"""Serves a function of OpenLambda: it gets the JSON of each request, and its result is the JSON of the response."""
from __future__ import annotations

import json
import socketserver
import threading
import traceback

import rubato_wsgi

TYPE_CHECKING = False  # type checkers take it for true; importing typing would slow down cold starts
if TYPE_CHECKING:
    from collections.abc import Callable
    from queue import SimpleQueue
else:
    from _queue import SimpleQueue  # importing queue ahead would hide a module of that name in the function's package


class Handler(socketserver.StreamRequestHandler):
    """Serves the requests of one connection. The function sees no headers, and http.server would take longer to parse
    them than the rest of a short call takes."""
    disable_nagle_algorithm = True
    server: rubato_wsgi.Server

    def handle(self) -> None:
        while (request := self.rfile.readline(rubato_wsgi.BLOCK_BYTES)).endswith((b" HTTP/1.1\r\n", b" HTTP/1.0\r\n")):
            body = rubato_wsgi.Body(self.rfile, self.read_length())
            response = rubato_wsgi.Response(self.connection, request.startswith(b"HEAD "))
            self.server.count(1)
            try:
                response.write_all(self.server.application({"wsgi.input": body}, response.start))
            finally:
                self.server.count(-1)
        if request:
            status = b"505 HTTP Version Not Supported" if request.endswith(b"\n") else b"414 URI Too Long"
            self.connection.sendall(b"HTTP/1.1 %b\r\nConnection: close\r\n\r\n" % status)

    def read_length(self) -> int | None:
        """Reads the headers, and returns the length of the body, or None if it is chunked."""
        length: int | None = 0
        while (line := self.rfile.readline()) != b"\r\n":
            if not line:
                raise rubato_wsgi.Disconnected("the request is incomplete")
            name, _, value = line.lower().partition(b":")
            if name == b"transfer-encoding":
                length = None
            elif name == b"content-length" and length is not None:
                length = int(value)
        return length


def serve(function: Callable[[object], object], port: int) -> None:
    """As in OpenLambda, the function runs in the thread that imported it, one call at a time."""
    tasks: SimpleQueue[Callable[[], object] | None] = SimpleQueue()  # for this thread

    def call(event: bytes) -> tuple[str, str, str]:
        try:
            return "200 OK", "application/json", json.dumps(function(json.loads(event or b"{}")))
        except Exception:
            traceback.print_exc()
            return "500 Internal Server Error", "text/plain", traceback.format_exc()

    def application(env: dict[str, rubato_wsgi.Body], start: Callable[..., object]) -> list[bytes]:
        event = env["wsgi.input"].readall()
        result: SimpleQueue[tuple[str, str, str]] = SimpleQueue()
        tasks.put(lambda: result.put(call(event)))
        status, kind, body = result.get()
        start(status, [("Content-Type", kind)])
        return [body.encode(errors="backslashreplace")]

    def accept() -> None:
        server.run(wake_main=lambda: tasks.put(lambda: None))
        tasks.put(None)

    server = rubato_wsgi.Server(application, port)
    server.RequestHandlerClass = Handler
    threading.Thread(target=accept, daemon=True).start()
    for task in iter(tasks.get, None):
        task()
