"""The function's two forms on Rubato."""

import json

import work


def handler(event, _context):
    return work.run(event)


def app(environ, start_response):
    work.run(json.loads(environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"]))))
    start_response("200 OK", [("Content-Length", "2")])
    return [b"{}"]
