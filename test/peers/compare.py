"""Runs the scenes on one system, and stores each run as JSON. Start it with run.sh."""

import argparse
import asyncio
import importlib
import json
import statistics
import sys
import time

import aiohttp
import machines
from scenes import SCENES

CALL_TIMEOUT_S = 20


async def count_loads(session):
    async with session.get(f"http://{machines.ADDRESS['store']}:9000/loads") as response:
        return int(await response.text())


async def sample_cpu(shares):
    while True:
        busy, total = machines.cpu_ticks()
        await asyncio.sleep(1)
        busy_now, total_now = machines.cpu_ticks()
        shares.append((busy_now - busy) / (total_now - total))


async def measure(system, session, scene, seed):
    began = time.monotonic()

    async def call(due, job):
        await asyncio.sleep(began + due - time.monotonic())
        try:
            outcome = await asyncio.wait_for(system.call(job), CALL_TIMEOUT_S)
        except Exception as error:
            outcome = {"error": repr(error)}
        return job | outcome | {"due": due, "took_ms": 1000 * (time.monotonic() - began - due)}

    pending = asyncio.gather(*(call(due, job) for due, job in scene.jobs(seed)))
    await asyncio.sleep(scene.warmup_s)
    loads = await count_loads(session)
    cpu = []
    sampler = asyncio.create_task(sample_cpu(cpu))
    if scene.name == "leave":
        await system.shrink()
    calls = await pending
    sampler.cancel()
    counted = [c for c in calls if c["due"] >= scene.warmup_s]
    return calls, {
        # A failed call counts as a timeout, so that rejections cannot improve the mean.
        "mean_ms": round(statistics.fmean(1000 * CALL_TIMEOUT_S if "error" in c else c["took_ms"] for c in counted)),
        "failed": sum("error" in c for c in counted),
        "loads": await count_loads(session) - loads,
        "cpu": round(statistics.fmean(cpu), 2),
        "lacked_cpu": sum(share > 0.9 for share in cpu) > len(cpu) / 10,
    }


async def run_scene(system, session, scene, args):
    """The first seed tries all of the system's settings for the scene. The others use the best one."""
    settings = system.settings(scene)
    for seed in args.seeds:
        runs = []
        for setting in settings:
            await system.deploy(scene, setting)
            machines.check_offline()
            calls, result = await measure(system, session, scene, seed)
            machines.check_offline()
            result = {"system": args.system, "scene": scene.name, "seed": seed, "setting": setting} | result
            print(*(f"{key}={value}" for key, value in result.items()), flush=True)
            await system.explain(calls)
            runs.append(result | {"calls": calls})
        best = min(runs, key=lambda run: (run["lacked_cpu"], run["mean_ms"]))
        settings = [best["setting"]]
        (machines.RESULTS / f"{scene.name}-{args.system}-{seed}.json").write_text(json.dumps(best))


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("system", choices=["rubato", "ray", "dask"])
    parser.add_argument("--scenes", nargs="+", choices=SCENES, default=[s for s in SCENES if s != "parallel"])
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3])
    args = parser.parse_args()
    machines.create()
    machines.start("store", sys.executable, "source/store.py")
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0), raise_for_status=True) as session:
        system = importlib.import_module("on_" + args.system).System(session)
        try:
            for name in args.scenes:
                await run_scene(system, session, SCENES[name], args)
        finally:
            await system.stop()


asyncio.run(main())
