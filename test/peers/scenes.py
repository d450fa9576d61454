"""The workloads. docs/evidence/peers.md describes them."""

import random
from dataclasses import dataclass


@dataclass
class Scene:
    name: str
    run_ms: int
    customers: int = 0
    skew: float = 1  # the exponent of Zipf's law
    rate: float = 20
    warmup_s: float = 10
    measured_s: float = 14

    def jobs(self, seed):
        """Yields each job with the time at which it is due."""
        rng = random.Random(f"{self.name}{seed}")
        size_offset = rng.random()
        due = 0
        while due < self.warmup_s + self.measured_s:
            in_burst = self.name == "bursts" and 2 < due % 6 < 3
            due += rng.expovariate(self.rate * (5 if in_burst else 1))
            if self.name == "bursts":
                yield due, {"ms": 800 if rng.random() < 0.1 else self.run_ms}
                continue
            if rng.random() > 0.2 + 1.6 * due / self.warmup_s:  # the load rises during the warm-up
                continue
            key = rng.choices(range(self.customers), [(k + 1) ** -self.skew for k in range(self.customers)])[0]
            if self.name == "objects":
                size = int(5e5 * 16 ** ((size_offset + key * 0.618034) % 1))
                yield due, {"ms": self.run_ms, "bucket": "data", "key": f"{key}-{size}"}
            else:
                yield due, {"ms": self.run_ms, "model": f"{self.name}{seed}-{key}", "parallel": self.name == "parallel"}


SCENES = {scene.name: scene for scene in [
    Scene("models", run_ms=20, customers=120),
    Scene("objects", run_ms=40, customers=80, rate=10, warmup_s=6),
    Scene("bursts", run_ms=20, warmup_s=6, measured_s=12),
    Scene("unequal", run_ms=50, customers=12),
    Scene("hot", run_ms=80, customers=12, skew=2),
    Scene("leave", run_ms=20, customers=30),
    Scene("parallel", run_ms=300, customers=12, skew=2),
]}
