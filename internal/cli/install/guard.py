"""Runs pip, and exits when pip is about to build a package or clone a repository.

Usage: guard.py DIRECTORY_WITH_PIP ARGUMENT...

--only-binary does not apply to a requirement with a URL, which any wheel can declare. pip always builds in another
Python process. Other programs may run, since keyrings need them.
"""

import os
import re
import runpy
import subprocess
import sys
import traceback
from typing import Any

BUILD_TOOL = re.compile(r"python.*|pypy.*|git|hg|svn|bzr")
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


subprocess.Popen.__init__ = start_unless_build  # type: ignore[method-assign]
sys.path.append(sys.argv.pop(1))
runpy.run_module("pip", run_name="__main__", alter_sys=True)
