"""The emulated machines: network namespaces on one bridge. Their processes exit with run.sh's PID namespace."""

import asyncio
import contextlib
import os
import subprocess
import time
from pathlib import Path

ADDRESS = {name: f"198.51.100.{n}" for name, n in {"store": 2, "head": 10, "m1": 11, "m2": 12, "m3": 13}.items()}
WORKERS = ["m1", "m2", "m3"]
RESULTS = Path(os.environ["RESULTS"])
holders = {}


def run(*command, **options):
    result = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, **options)
    if result.returncode:
        raise RuntimeError(f"{command}: {result.stdout[-1500:]} {result.stderr[-1500:]}")
    return result.stdout


def enter(machine):
    return ["nsenter", f"--net=/proc/{holders[machine]}/ns/net", "env", "OWN_IP=" + ADDRESS[machine]]


def log_of(machine):
    return RESULTS / f"{machine}.log"


def start(machine, *command):
    with log_of(machine).open("a") as log:
        return subprocess.Popen([*enter(machine), *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log)


async def wait_until(what, condition):
    deadline = time.monotonic() + 240
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(f"{what} is not ready: see the logs in {RESULTS}")
        await asyncio.sleep(0.1)


def create():
    if run("ip", "route").strip():
        raise SystemExit("this network namespace has routes: use run.sh")
    run("sh", "-ec", "ip link set lo up; ip link add hub up type bridge; ip address add $OWN_IP/24 dev hub")
    for name, address in ADDRESS.items():
        log_of(name).write_text("")
        holder = subprocess.Popen(["unshare", "-n", "sh", "-c", "echo; exec sleep 1d"], stdout=subprocess.PIPE)
        holder.stdout.readline()
        holders[name] = holder.pid
        run(*f"ip link add {name} master hub up type veth peer name eth0 netns {holder.pid}".split())
        mbits = 200 if name == "store" else 1000
        run(*enter(name), "sh", "-ec", f"""
            ip link set lo up; ip address add {address}/24 dev eth0; ip link set eth0 up
            tc qdisc add dev eth0 root tbf rate {mbits}mbit burst 256kb latency 50ms""")


def check_offline():
    """Stops the comparison if any program has tried an address outside of the testbed."""
    for pid in ["self", *holders.values()]:
        names, values = (line.split() for line in Path(f"/proc/{pid}/net/snmp").read_text().splitlines()[:2])
        counters = dict(zip(names, values, strict=True))
        with contextlib.suppress(FileNotFoundError):
            counters.update(line.split() for line in Path(f"/proc/{pid}/net/snmp6").read_text().splitlines())
        if int(counters["OutNoRoutes"]) + int(counters.get("Ip6OutNoRoutes", 0)):
            raise SystemExit("a program has tried an address outside of the testbed")


def cpu_ticks():
    """Returns the host's busy time and its total time."""
    ticks = [int(n) for n in Path("/proc/stat").read_text().split()[1:9]]
    return sum(ticks) - ticks[3] - ticks[4], sum(ticks)
