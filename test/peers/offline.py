"""Keeps Ray and Dask from asking cloud metadata services, and from finding their address by a public DNS server's.

run.sh installs this file as sitecustomize. It fits only the versions that run.sh names: read the source of any other
version first.
"""

import importlib.machinery
import os
import sys


def own_address(*_args, **_kwargs):
    return os.environ.get("OWN_IP", "127.0.0.1")


REPLACEMENTS = {
    "ray._raylet": {"node_ip_address_from_perspective": own_address},
    "ray._common.network_utils": {
        "node_ip_address_from_perspective": own_address,
        "_node_ip_address_from_perspective": own_address,
    },
    "ray._common.usage.usage_lib": {"get_cloud_from_metadata_requests": lambda: "unknown"},
    "ray._private.accelerators.tpu": {"_get_tpu_metadata": lambda key: None},
    # Without its dashboard's agents, Ray needs less CPU time and memory than usual.
    "ray._private.utils": {"get_dashboard_dependency_error": lambda: ImportError("off")},
    "distributed.utils": {"_get_ip": own_address},
}


class Finder:
    def find_spec(self, name, path=None, target=None):
        if name not in REPLACEMENTS:
            return None
        spec = importlib.machinery.PathFinder.find_spec(name, path)
        execute = spec.loader.exec_module

        def execute_and_replace(module):
            execute(module)
            for attribute, value in REPLACEMENTS[name].items():
                if not hasattr(module, attribute):
                    raise SystemExit(f"{name} has no {attribute}: this version is not known to stay offline")
                setattr(module, attribute, value)

        spec.loader.exec_module = execute_and_replace
        return spec


sys.meta_path.insert(0, Finder())

# The raylet waits only 15 s for this file, which is too short if four machines start on two cores.
if any(arg.endswith("dashboard/agent.py") for arg in sys.orig_argv[:3]):
    flags = dict(arg.split("=", 1) for arg in sys.orig_argv if "=" in arg)
    with open(f"{flags['--session-dir']}/dashboard_agent_listen_port_{flags['--node-id']}", "w") as file:
        file.write(flags["--listen-port"])
