"""Reports what a Python function sees: as a handler, for WSGI, for ASGI and for OpenLambda."""
import json
import os


def around(request):
    files = {"cwd": os.getcwd()}
    attempts = [("write " + d, d + "/written", "w") for d in (".", "$HOME", "$TMPDIR", "/tmp", "/dev/shm")]
    attempts += [("read " + f, f, "r") for f in (
        "own.txt", "/opt/layer.txt", "$RUBATO_INPUTS/notes.txt", "/etc/hosts", "/dev/urandom", "/bin/sh")]
    for name, path, mode in attempts:
        try:
            open(os.path.expandvars(path), mode).close()
            files[name] = True
        except OSError:
            pass
    return {"request": request, "env": dict(os.environ), "files": files}


def run(event, context):
    return {**around(event), "context": {k: str(getattr(context, k)) for k in (
        "function_name", "function_version", "invoked_function_arn", "memory_limit_in_mb", "log_group_name")}}


def wsgi(env, start):
    body = env["wsgi.input"].read(int(env["CONTENT_LENGTH"])).decode()
    start("200 OK", [])
    return [json.dumps(around({**{k: v for k, v in env.items() if isinstance(v, str)}, "body": body})).encode()]


async def asgi(scope, receive, send):
    if scope["type"] != "http":
        return
    request = {k: scope[k] for k in ("method", "scheme", "path", "raw_path", "root_path", "query_string")}
    request.update(client=scope["client"][0], body=(await receive())["body"],
                   headers={k.decode(): v for k, v in scope["headers"]})
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": json.dumps(around(request), default=bytes.decode).encode()})
