"""A store that counts its loads. /models/KEY responds after 500 ms, and /data/N-BYTES is an S3 object of that size."""

import contextlib
import os
import re
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from machines import ADDRESS

DATA = memoryview(os.urandom(16 << 20))
SLOWDOWN = {ADDRESS["m1"]: 4, ADDRESS["m2"]: 2, ADDRESS["m3"]: 1}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    loads = 0

    def do_GET(self):
        if self.path == "/loads":
            self.respond(200, {}, b"%d" % Handler.loads)
        elif self.path.startswith("/models/"):
            Handler.loads += 1
            time.sleep(0.5)
            self.respond(200, {}, b"")
        elif self.path == "/slowdown":
            self.respond(200, {}, b"%d" % SLOWDOWN[self.client_address[0]])
        else:
            status, headers, body = self.read_object(int(self.path.split("-")[-1]))
            Handler.loads += self.command == "GET" and len(body) > 4096
            self.respond(status, headers, body)

    do_HEAD = do_GET

    def read_object(self, size):
        headers = {"ETag": f'"{size}"', "Last-Modified": "Tue, 14 Nov 2023 22:13:20 GMT", "Accept-Ranges": "bytes"}
        if self.headers["If-None-Match"] == headers["ETag"]:
            return 304, headers, b""
        part = re.match(r"bytes=(\d+)-(\d*)", self.headers["Range"] or "")
        if not part:
            return 200, headers, DATA[:size]
        first, last = int(part[1]), min(int(part[2] or size), size - 1)
        return 206, headers | {"Content-Range": f"bytes {first}-{last}/{size}"}, DATA[first : last + 1]

    def respond(self, status, headers, body):
        self.send_response_only(status)
        if status != 304:
            self.send_header("Content-Length", len(body))
        for name, value in headers.items():
            self.send_header(name, value)
        with contextlib.suppress(OSError):
            self.end_headers()
            if self.command == "GET":
                self.wfile.write(body)


ThreadingHTTPServer.request_queue_size = 512
ThreadingHTTPServer((ADDRESS["store"], 9000), Handler).serve_forever()
