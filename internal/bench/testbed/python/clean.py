"""The pipeline's second stage clips outliers and halves the size."""

import bucket
import numpy as np  # type: ignore[import-not-found, import-untyped, unused-ignore]


def handler(event: dict[str, object], context: object) -> dict[str, object]:
    key = bucket.key_of(event)
    readings = np.frombuffer(bucket.download(key), dtype=np.int32)
    return bucket.upload(f"cleaned/{key}", np.clip(readings, 10, 4000).astype(np.int16).tobytes())
