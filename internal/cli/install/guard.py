"""Runs pip for Linux, and exits when pip is about to build a package or clone a repository.

Usage: guard.py DIRECTORY_WITH_PIP MACHINE ARGUMENT...

--only-binary does not apply to a requirement with a URL, which any wheel can declare. pip always builds in another
Python process. Other programs may run, since keyrings need them.

--platform selects wheels, but pip evaluates markers such as sys_platform for this machine.
"""

import importlib
import os
import re
import runpy
import subprocess
import sys
import traceback
from typing import Any

BUILD_TOOL = re.compile(r"python.*|pypy.*|(git|hg|svn|bzr)(\.exe)?", re.IGNORECASE)
start_process = subprocess.Popen.__init__


def current_requirement() -> str:
    """Returns the name of the requirement that pip is preparing, for the error message."""
    for frame, _ in traceback.walk_stack(None):
        name = getattr(frame.f_locals.get("req"), "name", None)
        if name:
            return str(name)
    return "a dependency"


def start_unless_build(self: Any, args: Any, *more: Any, **options: Any) -> None:
    program = str(args[0] if isinstance(args, (list, tuple)) else args)
    if program == sys.executable or BUILD_TOOL.fullmatch(os.path.basename(program)):
        sys.exit(f"{current_requirement()} is built from source, which runs its code on this machine")
    start_process(self, args, *more, **options)


def evaluate_markers_for_linux(machine: str) -> None:
    target = {"os_name": "posix", "sys_platform": "linux", "platform_system": "Linux", "platform_machine": machine}
    marker = importlib.import_module("pip._vendor.packaging.markers").Marker
    evaluate = marker.evaluate

    def evaluate_for_target(self: Any, environment: Any = None, *more: Any, **options: Any) -> Any:
        return evaluate(self, {**target, **(environment or {})}, *more, **options)

    marker.evaluate = evaluate_for_target


subprocess.Popen.__init__ = start_unless_build  # type: ignore[method-assign]
sys.path.append(sys.argv.pop(1))
evaluate_markers_for_linux(sys.argv.pop(1))
runpy.run_module("pip", run_name="__main__", alter_sys=True)
