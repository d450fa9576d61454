"""Runs a function that is a Python handler: it speaks the AWS Lambda Runtime API for it.

The node starts this file with the handler's name in _HANDLER, like app.lambda_handler, and the function's folder in
LAMBDA_TASK_ROOT. Only modules that start quickly are imported, because each cold start pays for them. Types are in
quotes where older versions of Python do not have them.
"""
import json
import os
import socket
import sys
import time
import types

TYPE_CHECKING = False  # type checkers take it for true, like that of typing, which starts slowly
if TYPE_CHECKING:
    import logging
    from collections.abc import Callable

    from rubato_workers import Worker


class Connection:
    """One connection to the Runtime API that stays open. http.client would take longer than many functions run."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.address = address
        self.socket = socket.create_connection((host, int(port)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def ask(self, method: str, path: str, body: bytes = b"", kind: str = "",
            poll: bool = True) -> "tuple[dict[str, str], bytes]":
        """Returns the headers and the body. The node always sends a Content-Length, and spells names as HTTP does.
        After the answer to a call, it sends the next call, unless poll is false."""
        head = (f"{method} /2018-06-01/runtime/{path} HTTP/1.1\r\nHost: {self.address}\r\n"
                f"Content-Length: {len(body)}\r\n")
        if poll:
            head += "Rubato-Then-Next: 1\r\n"
        if kind:
            head += f"Lambda-Runtime-Function-Error-Type: {kind}\r\n"
        self.socket.sendall(head.encode() + b"\r\n" + body)
        received = self.receive()
        while b"\r\n\r\n" not in received:
            received += self.receive()
        lines, _, body = received.partition(b"\r\n\r\n")
        status, *rest = lines.decode(errors="replace").split("\r\n")
        if " 503 " in status:
            sys.exit(0)  # the sandbox is closed
        fields = dict([line.split(": ", 1) for line in rest])
        parts, missing = [body], int(fields["Content-Length"]) - len(body)
        while missing > 0:
            parts.append(self.receive())
            missing -= len(parts[-1])
        return fields, b"".join(parts)

    def receive(self) -> bytes:
        return self.socket.recv(65536) or sys.exit(0)  # nothing: the sandbox is closed


class Context:
    """What a handler gets as its second argument."""

    def __init__(self, lasting: "dict[str, object]", fields: "dict[str, str]") -> None:
        self.__dict__.update(lasting)
        self.aws_request_id = fields["Lambda-Runtime-Aws-Request-Id"]
        self.invoked_function_arn = fields["Lambda-Runtime-Invoked-Function-Arn"]
        self.identity = types.SimpleNamespace(cognito_identity_id=None, cognito_identity_pool_id=None)
        self.tenant_id = fields.get("Lambda-Runtime-Aws-Tenant-Id")
        doc = decoder.raw_decode(fields["Lambda-Runtime-Client-Context"])[0]
        client = doc.get("client")
        self.client_context = types.SimpleNamespace(
            custom=doc.get("custom"), env=doc.get("env"), client=client and types.SimpleNamespace(**client))
        self._deadline_ms = int(fields["Lambda-Runtime-Deadline-Ms"])
        self._doc = doc

    def w3c(self) -> "dict[str, str]":
        """Returns the trace context of the call."""
        found = {"traceparent": self._doc.get("custom", {}).get("traceparent")}
        if isinstance(self._doc.get("w3c"), dict):
            found.update(self._doc["w3c"])
        names = "traceparent", "tracestate", "baggage"
        return {name: value for name, value in found.items() if name in names and isinstance(value, str)}

    @staticmethod
    def lasting() -> "dict[str, object]":
        """Returns the attributes that are the same in each call."""
        return {attribute: os.environ.get("AWS_LAMBDA_" + variable) for attribute, variable in (
            ("function_name", "FUNCTION_NAME"), ("function_version", "FUNCTION_VERSION"),
            ("memory_limit_in_mb", "FUNCTION_MEMORY_SIZE"), ("log_group_name", "LOG_GROUP_NAME"),
            ("log_stream_name", "LOG_STREAM_NAME"))}

    def get_remaining_time_in_millis(self) -> int:
        return max(int(self._deadline_ms - time.time() * 1000), 0)

    def log(self, text: object) -> None:
        print(text)


class Failure(Exception):
    """An error that the runtime finds itself. Its kind begins with "Runtime."."""

    def __init__(self, kind: str, message: str) -> None:
        super().__init__(message)
        self.kind = kind


class LoggingFinder:
    """Sets up logging when a function imports it. The module takes a quarter of the time in which a small one starts."""

    @classmethod
    def find_spec(cls, name: str, path: object = None, target: object = None) -> object:
        if name != "logging":
            return None
        sys.meta_path.remove(cls)
        spec = next(filter(None, (f.find_spec(name, path, target) for f in sys.meta_path)))
        execute = spec.loader.exec_module

        def exec_module(module: "types.ModuleType") -> None:
            execute(module)
            if hasattr(module, "StreamHandler"):  # a package can have its own logging.py
                set_up_logging(module)
        spec.loader.exec_module = exec_module
        return spec


def set_up_logging(logging: "types.ModuleType") -> None:
    """Without a handler, Python would drop what functions log below the level WARNING, whatever level they set."""
    def add_id(record: "logging.LogRecord") -> bool:
        record.aws_request_id = call_id
        return True
    handler = logging.StreamHandler()
    handler.addFilter(add_id)
    form = logging.Formatter("[%(levelname)s]\t%(asctime)s.%(msecs)03dZ\t%(aws_request_id)s\t%(message)s",
                             "%Y-%m-%dT%H:%M:%S")
    form.converter = time.gmtime
    handler.setFormatter(form)
    logging.getLogger().addHandler(handler)


def keep_compiled(cache: str) -> None:
    """Lets imports of the function's code keep what they compile in a folder. They cannot write beside the code."""
    import importlib.machinery as machinery

    class Loader(machinery.SourceFileLoader):
        def get_code(self, fullname: str) -> "types.CodeType":
            before, sys.pycache_prefix = sys.pycache_prefix, cache
            try:
                return super().get_code(fullname)
            finally:
                sys.pycache_prefix = before

    find = machinery.FileFinder.path_hook(
        (machinery.ExtensionFileLoader, machinery.EXTENSION_SUFFIXES), (Loader, machinery.SOURCE_SUFFIXES),
        (machinery.SourcelessFileLoader, machinery.BYTECODE_SUFFIXES))
    own = (os.environ["LAMBDA_TASK_ROOT"], *filter(None, os.environ.get("PYTHONPATH", "").split(":")))

    def hook(folder: str) -> object:
        if not folder.startswith(own):
            raise ImportError
        return find(folder)
    sys.path_hooks.insert(0, hook)
    sys.path_importer_cache.clear()


def misfit(error: "BaseException | None") -> str:
    """Finds a native library that is there, but built for another version of Python or another machine. Python says
    only that its module is missing, and packages like numpy say something else on top."""
    import glob  # costs time, and is rarely needed
    import importlib.machinery
    while error:
        name = getattr(error, "name", None) or ""
        if str(error).startswith("cannot import name '"):  # from . import _core
            name += "." + str(error).split("'")[1]
        for folder in sys.path if name else []:
            base = os.path.join(folder, *name.split("."))
            found = [f for f in glob.glob(glob.escape(base) + ".*") if f.endswith((".so", ".pyd"))]
            ends = importlib.machinery.EXTENSION_SUFFIXES
            if found and not any(base + end in found for end in ends):
                return (f"{os.path.basename(found[0])} does not fit this node: its Python "
                        f"{sys.version_info[0]}.{sys.version_info[1]} needs {os.path.basename(base)}{ends[0]}")
        error = error.__cause__ or error.__context__
    return ""


def locate(error: SyntaxError) -> str:
    """Returns the message with the file's path in the package. Python names only its last part, like __init__.py."""
    if not error.filename or not error.lineno:
        return str(error)
    root = os.path.join(os.environ["LAMBDA_TASK_ROOT"], "")
    file = error.filename[len(root):] if error.filename.startswith(root) else error.filename
    return f"{error.msg} ({file}, line {error.lineno})"


def load(name: str) -> "Callable[[object, Context], object]":
    file, _, function = name.rpartition(".")
    module = file.replace("/", ".")
    try:
        __import__(module)  # importlib.import_module would add its own frames to errors
    except ImportError as e:
        why = f"{file}.py cannot import what it needs: {e}"
        if isinstance(e, ModuleNotFoundError) and e.name:
            why = f"{file}.py needs the module {e.name}, which is neither in the package nor in a layer"
            if (module + ".").startswith(e.name + "."):
                why = f"no file {file}.py in the package, which the handler {name} needs"
        raise Failure("Runtime.ImportModuleError", misfit(e) or why) from e
    except SyntaxError as e:
        raise Failure("Runtime.UserCodeSyntaxError", locate(e)) from e
    handler = getattr(sys.modules[module], function, None)
    if not callable(handler):
        raise Failure("Runtime.HandlerNotFound",
                      f"{file}.py has no function {function}, which the handler {name} needs")
    if getattr(getattr(handler, "__code__", None), "co_flags", 0) & 0x80:  # CO_COROUTINE; inspect is slow to import
        raise Failure("Runtime.HandlerNotFound",
                      f"{function} is an async def, but a handler is called without an event loop. Call it with "
                      "asyncio.run from a plain def, or deploy an ASGI application such as FastAPI")
    return handler


def number(value: object) -> "int | float":
    """Lets handlers return the numbers that databases give them."""
    if type(value).__name__ == "Decimal":
        return int(value) if value == value.to_integral_value() else float(value)
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


decoder, encoder = json.JSONDecoder(), json.JSONEncoder(default=number, ensure_ascii=False)


def run(handler: "Callable[[object, Context], object]", context: Context, body: bytes) -> bytes:
    try:
        event = json.loads(body)
    except ValueError as e:
        raise Failure("Runtime.UnmarshalError", f"the payload is not JSON: {e}") from None
    result = handler(event, context)
    if isinstance(result, bytes):
        return result
    try:
        # What is not Unicode, like the names of some files, becomes an escape of JSON.
        return encoder.encode(result).encode(errors="backslashreplace")
    except (TypeError, ValueError) as e:
        raise Failure("Runtime.MarshalError", f"the handler's result does not fit into JSON: {e}") from None


def describe(error: BaseException) -> "tuple[str, bytes]":
    """Prints an error with its causes, and returns its document."""
    import traceback  # costs time, and is rarely needed
    kind, message = type(error).__name__, str(error)
    if isinstance(error, Failure):
        kind, error = error.kind, error.__cause__ or error
    frames = error.__traceback__
    while frames and frames.tb_frame.f_code.co_filename == __file__:  # they tell a function's author nothing
        frames = frames.tb_next
    trace = traceback.format_tb(frames)
    if isinstance(error, SyntaxError):
        trace += traceback.format_exception_only(type(error), error)
    text = "" if isinstance(error, Failure) else "".join(traceback.format_exception(type(error), error, frames))
    print(f"[ERROR] {kind}: {message}\n{text}", end="", file=sys.stderr, flush=True)
    return kind, json.dumps({"errorMessage": message, "errorType": kind, "stackTrace": trace}).encode()


def fork_workers(limit: int, address: str) -> "Worker":
    """Returns only in workers. The caller must have closed its connection."""
    import rubato_fork
    import rubato_workers
    obstacle = rubato_fork.obstacle()
    if obstacle:
        raise Failure("Runtime.NotForkable", f"--concurrency forks after the imports, but they left {obstacle}. "
                      "Create it in the handler, or deploy with --concurrency 1")

    def report(call: str, message: str) -> None:
        kind, doc = describe(Failure("Runtime.ExitError", message))
        api = Connection(address)
        with api.socket:
            api.ask("POST", f"invocation/{call}/error", doc, kind, poll=False)
    restore = rubato_fork.prepare()
    worker = rubato_workers.Supervisor(limit, report).run()
    restore()
    return worker


def host_check() -> "Callable[[], None]":
    """Returns what warns of imports from the node, if the function has installed its dependencies."""
    if not os.environ.pop("RUBATO_INSTALLED", ""):
        return lambda: None
    import rubato_host
    return rubato_host.check


def main() -> None:
    global call_id
    api = Connection(os.environ["AWS_LAMBDA_RUNTIME_API"])
    sys.meta_path.insert(0, LoggingFinder)
    if not os.environ["_HANDLER"]:  # pre-started; it imports nothing ahead, which would hide modules of the package
        os.environ.update(json.loads(api.ask("GET", "function")[1]))
    check_imports = host_check()
    sys.path.insert(0, os.environ["LAMBDA_TASK_ROOT"])
    if "RUBATO_CACHE" in os.environ:
        keep_compiled(os.environ["RUBATO_CACHE"])
    # Libraries and functions look here to know that they are not on a developer's machine.
    os.environ.setdefault("AWS_EXECUTION_ENV", f"AWS_Lambda_python{sys.version_info[0]}.{sys.version_info[1]}")
    workers, worker = int(os.environ.pop("RUBATO_WORKERS", "0")), None
    try:
        handler = load(os.environ["_HANDLER"])
        check_imports()
        if workers:
            api.socket.close()
            try:
                worker = fork_workers(workers, api.address)
            finally:
                api = Connection(api.address)
    except Exception as e:
        kind, doc = describe(e)
        api.ask("POST", "init/error", doc, kind)
        sys.exit(1)
    lasting = Context.lasting()
    fields: "dict[str, str]" = {}
    while True:
        if "Lambda-Runtime-Aws-Request-Id" not in fields:  # at first, and if the node has refused an answer
            fields, body = api.ask("GET", "invocation/next")
        call_id = fields["Lambda-Runtime-Aws-Request-Id"]
        os.environ["_X_AMZN_TRACE_ID"] = fields.get("Lambda-Runtime-Trace-Id", "")
        if worker:
            worker.begin(call_id, fields["Lambda-Runtime-Deadline-Ms"])
        try:
            answer, kind, doc = "response", "", run(handler, Context(lasting, fields), body)
        except Exception as e:
            answer, (kind, doc) = "error", describe(e)
        check_imports()
        if worker:
            worker.end()
        fields, body = api.ask("POST", f"invocation/{call_id}/{answer}", doc, kind)


call_id = ""
if __name__ == "__main__":  # and not in processes of multiprocessing, which import this file
    main()
