"""Makes the packages that "rubato deploy --install" has put into this layer work as in a virtual environment.

Python imports this package at startup. It processes .pth files only in site directories, which a layer is not.
"""

import os
import site
import sys

SOURCE_DIR = ""  # the function's directory with packages, if it has a src layout

layer = os.path.dirname(os.path.dirname(__file__))
if SOURCE_DIR:
    source = os.path.join(os.environ.get("LAMBDA_TASK_ROOT", ""), SOURCE_DIR)
    sys.path.insert(sys.path.index(layer) if layer in sys.path else 0, source)
site.addsitedir(layer)

# This package hides the module of the same name, which the system or another layer can have.
for directory in sys.path:
    hidden = os.path.join(directory, "sitecustomize.py")
    if os.path.isfile(hidden):
        with open(hidden, "rb") as file:
            exec(compile(file.read(), hidden, "exec"), {"__name__": __name__, "__file__": hidden})
        break
