"""Deploys on Ray Serve, once for each line of options on standard input. Replicas stay up, and drop their state."""

import asyncio
import concurrent.futures
import json
import os
import sys

import ray
import work
from ray import serve

QUIET = {"enable_access_log": False, "log_level": "WARNING"}
OBJECTS_PER_REPLICA = 6  # of average size, they are half of a machine's cache


class Replica:
    def __init__(self):
        self.pool = concurrent.futures.ThreadPoolExecutor(64)

    def in_thread(self, *call):
        return asyncio.get_running_loop().run_in_executor(self.pool, *call)

    @serve.multiplexed(max_num_models_per_replica=work.MODELS_PER_PROCESS)
    async def state(self, key: str):
        return {} if key == "none" else await self.in_thread(self.load, key)

    async def reconfigure(self, config):
        objects = config["scene"] == "objects"
        self.load = work.load_object if objects else work.load_model
        await self.state("none")  # creates the cache
        cache = vars(self)["__serve_multiplex_wrapper"]
        cache.models.clear()
        cache.max_num_models_per_replica = OBJECTS_PER_REPLICA if objects else work.MODELS_PER_PROCESS
        cache._push_multiplexed_replica_info = True

    async def __call__(self, request):
        job = await request.json()
        key = serve.get_multiplexed_model_id()
        return await self.in_thread(work.compute, job, await self.state(key) if key else {})


ray.init(address=os.environ["OWN_IP"] + ":6379", _node_ip_address=os.environ["OWN_IP"], log_to_driver=False)
serve.start(proxy_location="EveryNode", http_options={"host": "0.0.0.0", "port": 8000}, logging_config=QUIET)
for line in sys.stdin:
    deployment = serve.deployment(Replica).options(
        **json.loads(line), logging_config=QUIET, health_check_timeout_s=300, version="1", _internal=True)
    serve.run(deployment.bind())
    print("deployed", flush=True)
