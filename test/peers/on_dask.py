"""A Dask scheduler, and two workers on each machine. This process is the client."""

import asyncio
import collections
import hashlib
import os
import sys
import uuid

import work
from distributed import Client
from machines import ADDRESS, WORKERS, start
from system import CACHE_BYTES, Base

DASK = os.path.join(os.path.dirname(sys.executable), "dask")
SCHEDULER = f"tcp://{ADDRESS['head']}:8786"


class System(Base):
    client = None
    threads = 0
    processes = ()

    def settings(self, scene):
        """Returns pairs of a routing and the threads of each worker.

        hash: a rendezvous hash of the key names the worker. steal: likewise, but idle workers may take the call.
        futures: the state is a future, which Dask places and copies. priority: short calls go first.
        """
        if scene.name in ("unequal", "hot"):
            return [("hash", 8), ("steal", 1), ("futures", 1)]
        return [{"objects": ("futures", 8), "bursts": ("priority", 1)}.get(scene.name, ("hash", 8))]

    async def deploy(self, scene, setting):
        self.routing, threads = setting
        self.futures = collections.OrderedDict()
        if not self.client:
            os.environ["DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED"] = "False"
            os.environ["DASK_DISTRIBUTED__SCHEDULER__WORK_STEALING_INTERVAL"] = "100ms"
            self.start("head", "scheduler")
            self.client = await Client(SCHEDULER, asynchronous=True, timeout=120)
        if threads != self.threads:
            await self.replace_workers(threads)
        await self.client.run(work.reset)
        self.workers = sorted(await self.client.nthreads())

    def start(self, machine, *args):
        host = ADDRESS[machine]
        return start(machine, DASK, *args, f"--host={host}", "--no-dashboard", f"--dashboard-address={host}:0")

    async def replace_workers(self, threads):
        for process in self.processes:
            process.kill()
            process.wait()
        while await self.client.nthreads():
            await asyncio.sleep(0.1)
        self.threads = threads
        flags = [f"--nthreads={threads}", "--no-nanny", "--memory-limit=0", "--preload=work"]
        self.processes = [self.start(machine, "worker", SCHEDULER, *flags) for machine in WORKERS * 2]
        await self.client.wait_for_workers(len(self.processes), timeout=240)

    async def call(self, job):
        if self.routing == "futures":
            return await self.client.submit(work.compute, job, self.state_of(job), pure=False, priority=1)
        if self.routing == "priority":
            kind = "long" if job["ms"] > 100 else "short"  # Dask learns durations by this prefix
            return await self.client.submit(work.run, job, key=f"{kind}-{uuid.uuid4().hex}", priority=-job["ms"])
        index = max(range(len(self.workers)), key=lambda i: hashlib.sha256(f"{i} {job['model']}".encode()).digest())
        return await self.client.submit(work.run, job, pure=False, workers=[self.workers[index]],
                                        allow_other_workers=self.routing == "steal")

    def state_of(self, job):
        key = job.get("model") or job["key"]
        if key not in self.futures:
            load = work.load_model if "model" in job else work.load_object
            self.futures[key] = self.client.submit(load, key, pure=False)
        self.futures.move_to_end(key)
        while "key" in job and sum(int(k.split("-")[1]) for k in self.futures) > len(WORKERS) * CACHE_BYTES:
            self.futures.popitem(last=False)
        return self.futures[key]

    async def shrink(self):
        self.workers = self.workers[:-2]

    async def stop(self):
        if self.client:
            await self.client.close()
