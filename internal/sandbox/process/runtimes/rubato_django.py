"""Does for a Django project what "manage.py runserver", or a web server in front of it, does elsewhere."""
from __future__ import annotations

import os
import shutil
import sys
import tempfile
from importlib import import_module
from typing import Any


def adapt(application: Any, asgi: bool) -> Any:
    settings = import_module("django.conf").settings
    if not settings.configured:
        return application
    # Django keeps these with the prefix of the first request that reads them. Reading them now keeps a request under
    # /function/NAME from breaking the links at the function's host name.
    static_url, _ = settings.STATIC_URL, settings.MEDIA_URL
    if settings.DEBUG and os.environ.get("RUBATO_DEV"):
        copy_databases(settings)
    if (not static_url or "django.contrib.staticfiles" not in settings.INSTALLED_APPS or
            any("whitenoise" in name for name in settings.MIDDLEWARE or ())):
        return application
    return with_static_files(application, asgi, settings)


def with_static_files(application: Any, asgi: bool, settings: Any) -> Any:
    """Serves STATIC_URL: with DEBUG from the applications' directories, otherwise the files in STATIC_ROOT."""
    if not settings.DEBUG and not settings.STATIC_ROOT:
        return application
    handlers = import_module("django.contrib.staticfiles.handlers")
    handler = (handlers.ASGIStaticFilesHandler if asgi else handlers.StaticFilesHandler)(application)
    if not settings.DEBUG:
        serve = import_module("django.views.static").serve
        handler.serve = lambda request: serve(request, request.path_info[len(base):], settings.STATIC_ROOT)
    base: str = handler.base_url.path

    def is_static(path: str) -> bool:
        if not path.startswith(base) or ".." in path.split("/"):
            return False
        return bool(settings.DEBUG) or os.path.isfile(f"{settings.STATIC_ROOT}/{path[len(base):]}")

    def for_wsgi(env: dict[str, Any], start_response: Any) -> Any:
        path = env["PATH_INFO"].encode("latin-1").decode(errors="replace")
        if is_static(path):
            return handler({**env, "SCRIPT_NAME": ""}, start_response)
        return application(env, start_response)

    async def for_asgi(scope: dict[str, Any], receive: Any, send: Any) -> Any:
        path = scope.get("path", "")[len(scope.get("root_path", "")):]
        if scope["type"] == "http" and is_static(path):
            return await handler({**scope, "path": path, "root_path": ""}, receive, send)
        return await application(scope, receive, send)
    return for_asgi if asgi else for_wsgi


def copy_databases(settings: Any) -> None:
    """Replaces SQLite files in the read-only package with copies, which the sandboxes on a node share."""
    root = os.path.join(os.environ["LAMBDA_TASK_ROOT"], "")
    directory = os.environ.get("RUBATO_CACHE") or tempfile.gettempdir()
    for database in settings.DATABASES.values():
        file = os.path.abspath(database.get("NAME") or "/")
        if not database.get("ENGINE", "").endswith("sqlite3") or not file.startswith(root) or not os.path.isfile(file):
            continue
        name = os.path.relpath(file, root)
        copy = os.path.join(directory, os.environ["K_REVISION"] + "-" + name.replace("/", "-"))
        with tempfile.NamedTemporaryFile(dir=directory) as new:
            shutil.copyfile(file, new.name)
            os.chmod(new.name, 0o666)  # each sandbox can be another user
            try:
                os.link(new.name, copy)
            except FileExistsError:
                pass  # another sandbox was first
        import_module("django.db").connections.close_all()
        database["NAME"] = copy
        print(f"rubato: in rubato dev, Django uses a temporary copy of {name}. Changes will be lost: "
              "use a database server to keep them", file=sys.stderr)
