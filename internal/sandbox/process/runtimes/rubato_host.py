"""Warns if a function with installed dependencies imports a package from its node's own site-packages.

It looks at the modules that are loaded, and hooks into no import. Import it before the function's code.
"""
import os
import sys

MAX_NAMES = 5  # in the warning; further ones are left out

own = (os.environ.get("LAMBDA_TASK_ROOT", os.getcwd()), os.environ.get("RUBATO_OPT", "/opt"))
sites = [os.path.join(directory, "") for directory in sys.path
         if directory.endswith(("site-packages", "dist-packages"))
         and not directory.startswith(tuple(os.path.join(root, "") for root in own))]
seen = set(sys.modules)  # with what the node's .pth files have imported


def package_of(module: object) -> str:
    """Returns the top-level name of a module of the node, or "". getattr could make a lazy module load."""
    try:
        file: str = object.__getattribute__(module, "__dict__")["__file__"]
        return next(file[len(site):] for site in sites if file.startswith(site)).split("/")[0].split(".")[0]
    except Exception:
        return ""


def check() -> None:
    """Looks at the modules that are new since the last call. A process warns once."""
    if not sites or len(sys.modules) == len(seen):
        return
    modules = sys.modules.copy()
    names = sorted({package_of(modules[name]) for name in modules.keys() - seen} - {""})
    seen.clear()
    seen.update(modules)
    if names:
        sites.clear()
        print(f"rubato: warning: the function imports {', '.join(names[:MAX_NAMES])} from this machine, not from its "
              "dependencies. Other nodes may lack that: add it to requirements.txt or pyproject.toml",
              file=sys.stderr, flush=True)
