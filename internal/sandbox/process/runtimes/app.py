"""Runs a Python application as a web server: one for WSGI or ASGI, or a function of OpenLambda.

The node starts this file with the application's name in _HANDLER, like app.app, or app.create_app() for a factory,
and the port in PORT.
"""
import json
import os
import sys
import traceback

import rubato_wsgi  # before the modules of the function can hide those that it needs

TYPE_CHECKING = False  # type checkers take it for true, like that of typing, which starts slowly
if TYPE_CHECKING:
    from collections.abc import Callable


def await_function(address: str) -> None:
    """Waits until the node gives a pre-started interpreter its function."""
    import rubato_openlambda  # noqa: F401 (compiled while nobody waits)
    import rubato_prefix
    from python3 import Connection
    api = Connection(address)
    os.environ.update(json.loads(api.ask("GET", "function")[1]))
    api.socket.close()
    rubato_prefix.VISIBLE = rubato_prefix.is_visible()


def is_async(application: object) -> bool:
    """Tells applications for ASGI from those for WSGI: functions and objects that are called with await."""
    if type(application) is type(is_async) and not vars(application):  # inspect takes longer than the rest of a start
        return bool(application.__code__.co_flags & 0x80)  # CO_COROUTINE
    import inspect
    return any(map(inspect.iscoroutinefunction, (application, getattr(application, "__call__", None))))


def load(file: str, name: str) -> "Callable":
    """Imports the application. The usual mistakes get a line that says what to type."""
    try:
        module = __import__(file.replace("/", "."), fromlist=[name])
    except ModuleNotFoundError as error:
        traceback.print_exc()
        sys.exit(f"rubato: {error.name} is not in the package. List it in requirements.txt, and deploy with --install")
    except SyntaxError as error:
        from python3 import locate
        traceback.print_exc()
        sys.exit(f"rubato: {type(error).__name__}: {locate(error)}")  # the caller gets the end of the log
    application = getattr(module, name, None)
    if not callable(application):
        sys.exit(f"rubato: {file} has no application {name}. Name it with --web --handler MODULE.NAME")
    return application


def create(factory: "Callable", call: str) -> "Callable":
    """Calls an application factory. call is like create_app("production", debug=False)."""
    import ast
    try:
        node = ast.parse(call, mode="eval").body
        args = [ast.literal_eval(value) for value in node.args]
        keywords = {k.arg: ast.literal_eval(k.value) for k in node.keywords}
    except (AttributeError, SyntaxError, ValueError):
        sys.exit(f"rubato: {call}: the arguments of a factory must be Python literals")
    application = factory(*args, **keywords)
    if not callable(application):
        sys.exit(f"rubato: {call} returned {type(application).__name__}, not a WSGI or ASGI application")
    return application


def has_module(directory: str, name: str) -> bool:
    return any(os.path.exists(os.path.join(directory, name + end)) for end in ("/", ".py"))


def main() -> None:
    if not os.environ["_HANDLER"]:
        await_function(os.environ.pop("RUBATO_RUNTIME_API"))
    installed = os.environ.pop("RUBATO_INSTALLED", "")
    if installed:
        import rubato_host
    target, parenthesis, arguments = os.environ["_HANDLER"].partition("(")
    file, _, name = target.rpartition(".")
    root, package = os.environ.setdefault("LAMBDA_TASK_ROOT", os.getcwd()), file.partition(".")[0]
    sys.path.insert(0, root)
    if not has_module(root, package) and has_module(os.path.join(root, "src"), package):
        sys.path.insert(1, os.path.join(root, "src"))
    if "RUBATO_CACHE" in os.environ:
        from python3 import keep_compiled
        keep_compiled(os.environ["RUBATO_CACHE"])
    application, port = load(file, name), int(os.environ["PORT"])
    if parenthesis:
        application = create(application, f"{name}({arguments}")
    if installed:
        rubato_host.check()
    asgi = is_async(application)
    if "django.core.wsgi" in sys.modules or "django.core.asgi" in sys.modules:
        import rubato_django
        application = rubato_django.adapt(application, asgi)
    if asgi:
        import rubato_asgi
        rubato_asgi.serve(application, port)
    elif name == "f" and not parenthesis:
        import rubato_openlambda
        rubato_openlambda.serve(application, port)
    else:
        rubato_wsgi.Server(application, port).run()


if __name__ == "__main__":
    main()
