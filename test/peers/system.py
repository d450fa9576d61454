"""What the three systems have in common."""

import itertools

from machines import ADDRESS, WORKERS

CACHE_BYTES = 32_000_000  # for objects, on each machine


class Base:
    """A system also has settings(scene), deploy(scene, setting), call(job), and shrink(), which drains a machine."""

    def __init__(self, session):
        self.session = session
        self.spread_over(WORKERS)

    def spread_over(self, machines):
        self.hosts = itertools.cycle([ADDRESS[machine] for machine in machines])

    async def explain(self, calls):
        """Adds the scheduler's decisions to the calls, if the system records them."""

    async def stop(self):
        """Removes what would outlast the system's processes."""
