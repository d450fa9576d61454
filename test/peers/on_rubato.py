"""Three machines of "rubato init", with TLS and tokens. Each run has a new cluster, which has learned nothing."""

import asyncio
import os
import shutil
import ssl
import urllib.request
from pathlib import Path

from machines import ADDRESS, WORKERS, run, start, wait_until
from system import CACHE_BYTES, Base

RUBATO = os.environ["RUBATO"]


class System(Base):
    daemons = ()

    def settings(self, scene):
        return ["handler" if scene.name in ("objects", "bursts") else "app"]

    async def deploy(self, scene, setting):
        await self.stop()
        await self.start_cluster()
        shutil.copytree("source/function", "cluster/code")
        flags = ["--s3=store"] if scene.name == "objects" else []
        flags += ["--web"] if setting == "app" else []
        self.command("deploy", "f", "cluster/code", f"--handler=entry.{setting}", "--memory=256", *flags)
        await wait_until("the sandboxes", self.prewarm)

    def prewarm(self):
        """Reports whether each machine has two processes, like the peers'. One request takes half of the free slots."""
        self.command("prewarm", "f", "--count=6")
        return self.command("nodes").count("2 warm, 0 busy") == len(WORKERS)

    async def start_cluster(self):
        shutil.rmtree("cluster", ignore_errors=True)
        os.mkdir("cluster")
        run(RUBATO, "init", *(f"{machine}={ADDRESS[machine]}" for machine in WORKERS), cwd="cluster")
        variables = run("bash", "-c", ". rubato-cluster/client.env; env", cwd="cluster").splitlines()
        self.env = dict(line.split("=", 1) for line in variables if line.startswith("RUBATO_"))
        self.tls = ssl.create_default_context(cafile=self.env["RUBATO_CA"])
        self.headers = {"Authorization": "Bearer " + self.env["RUBATO_TOKEN"]}
        self.daemons = []
        for machine in WORKERS:
            config = Path(f"cluster/rubato-cluster/{machine}/site.yaml").absolute()
            with config.open("a") as file:
                file.write(f's3_stores: [{{name: store, url: "http://{ADDRESS["store"]}:9000", tenants: [main]}}]\n')
            self.daemons.append(start(machine, "env", "-i", "PATH=/usr/bin:/bin", RUBATO, "site", "-c", config,
                                      "--slots=2", "--memory_mb=512", f"--node.node.node.cache_bytes={CACHE_BYTES}"))
        await wait_until("the cluster", self.is_ready)

    def is_ready(self):
        try:
            for machine in WORKERS:
                urllib.request.urlopen(f"https://{ADDRESS[machine]}:7070/readyz", context=self.tls).close()
        except OSError:
            return False
        return True

    def command(self, *args):
        return run(RUBATO, *args, env=self.env)

    async def call(self, job):
        key = {"X-Affinity-Key": job["model"]} if "model" in job else {}
        url = f"https://{next(self.hosts)}:7070/v1/functions/f/invoke"
        async with self.session.post(url, json=job, headers=self.headers | key, ssl=self.tls) as response:
            await response.read()
            return {"id": response.headers["X-Request-Id"], "node": response.headers["X-Node"]}

    async def shrink(self):
        await asyncio.to_thread(self.command, "drain", WORKERS[-1])

    async def explain(self, calls):
        for call in calls:
            if "id" in call:
                url = f"https://{next(self.hosts)}:7070/v1/invocations/{call['id']}/explain"
                async with self.session.get(url, headers=self.headers, ssl=self.tls) as response:
                    call["decision"] = await response.json()

    async def stop(self):
        for daemon in self.daemons:
            daemon.terminate()  # it removes its cgroups first, and then waits for the servers that have stopped too
        await asyncio.sleep(1.5 if self.daemons else 0)
        for daemon in self.daemons:
            daemon.kill()
            daemon.wait()
