"""A Ray head without work, and three machines with a proxy and two replicas each."""

import asyncio
import json
import os
import subprocess
import sys
import uuid

from machines import ADDRESS, WORKERS, enter, log_of, start, wait_until
from system import Base

RAY = os.path.join(os.path.dirname(sys.executable), "ray")
ENVIRONMENT = {
    "RAY_USAGE_STATS_ENABLED": "0",
    "RAY_USAGE_STATS_REPORT_URL": "http://127.0.0.1:9/",
    "RAY_SERVE_THROUGHPUT_OPTIMIZED": "1",
    # These let four machines start on a small host.
    "RAY_memory_monitor_refresh_ms": "0",
    "RAY_enable_worker_prestart": "0",
    "RAY_prestart_worker_first_driver": "0",
    "RAY_raylet_start_wait_time_s": "120",
    "RAY_agent_register_timeout_ms": "200000",
    "RAY_worker_register_timeout_seconds": "300",
    "RAY_SERVE_PROXY_HEALTH_CHECK_TIMEOUT_S": "100",
    "RAY_SERVE_PROXY_READY_CHECK_TIMEOUT_S": "100",
}


class System(Base):
    driver = None

    def settings(self, scene):
        """Returns values of max_ongoing_requests. With a low one, a busy replica's calls go to other replicas."""
        return [2] if scene.name in ("unequal", "hot") else [100]

    async def deploy(self, scene, setting):
        if not self.driver:
            await self.start_cluster()
        self.options = {"max_ongoing_requests": setting, "user_config": {"scene": scene.name, "run": uuid.uuid4().hex}}
        await self.scale(6)
        self.spread_over(WORKERS)
        for _ in range(24):
            await self.call({"ms": 0})

    async def start_cluster(self):
        os.environ.update(ENVIRONMENT)
        directory = os.getcwd()
        common = [RAY, "start", "--block", "--disable-usage-stats", "--num-gpus=0", "--object-store-memory=80000000",
                  f"--plasma-directory={directory}", "--include-log-monitor=false", "--metrics-export-port=7001",
                  "--dashboard-agent-grpc-port=7002", "--dashboard-agent-listen-port=7003",
                  "--runtime-env-agent-port=7004"]
        start("head", *common, "--head", f"--node-ip-address={ADDRESS['head']}", "--port=6379", "--num-cpus=0",
              "--include-dashboard=false", "--no-monitor", f"--temp-dir={directory}/ray")
        await self.await_start("head")
        private_directory = ["unshare", "-m", "sh", "-ec", 'mount --bind "$(mktemp -d)" ray; exec "$@"', "-"]
        for machine in WORKERS:
            start(machine, *private_directory, *common, f"--address={ADDRESS['head']}:6379", "--num-cpus=2",
                  f"--node-ip-address={ADDRESS[machine]}")
        for machine in WORKERS:
            await self.await_start(machine)
        with log_of("head").open("a") as log:
            self.driver = subprocess.Popen([*enter("head"), sys.executable, "source/ray_driver.py"], text=True,
                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)

    async def await_start(self, machine):
        await wait_until(machine, lambda: "Ray runtime started" in log_of(machine).read_text())

    async def scale(self, replicas):
        print(json.dumps(self.options | {"num_replicas": replicas}), file=self.driver.stdin, flush=True)
        if not await asyncio.to_thread(lambda: "deployed\n" in self.driver.stdout):
            raise RuntimeError(f"the deployment has failed: see {log_of('head')}")

    async def call(self, job):
        key = job.get("model") or job.get("key")
        headers = {"serve_multiplexed_model_id": key} if key else {}
        async with self.session.post(f"http://{next(self.hosts)}:8000/", json=job, headers=headers) as response:
            return await response.json()

    async def shrink(self):
        await self.scale(4)
