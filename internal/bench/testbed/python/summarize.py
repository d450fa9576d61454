"""The pipeline's last stage reduces a series to two numbers."""

import bucket
import numpy as np  # type: ignore[import-not-found, import-untyped, unused-ignore]


def handler(event: dict[str, object], context: object) -> dict[str, object]:
    readings = np.frombuffer(bucket.download(bucket.key_of(event)), dtype=np.int16)
    return {"average": readings.mean().item(), "peak": readings.max().item()}
