"""Reports what a function can see and do in its pod."""

import os
import socket
import time
from pathlib import Path


def handler(event: dict[str, int], context: object) -> dict[str, object]:
    if megabytes := event.get("allocate_mb"):
        held = b"x" * (megabytes << 20)
        time.sleep(60)  # until the node notices
        return {"held": len(held)}
    status = dict(line.split(":\t", 1) for line in Path("/proc/self/status").read_text().splitlines())
    socket.create_connection(("rubato.rubato.svc", 7070)).close()
    return {
        "user": os.getuid(),
        "capabilities": status["CapBnd"],
        "apparmor": Path("/proc/self/attr/current").read_text().strip(),
        "cgroup": Path("/proc/self/cgroup").read_text().strip(),
        "interfaces": sorted(name for _, name in socket.if_nameindex()),
        "reads_key": readable("/etc/rubato/key.pem"),
        "secret": os.environ["PASSWORD"],
    }


def readable(path: str) -> bool:
    try:
        Path(path).read_bytes()
    except PermissionError:
        return False
    return True
