"""Classifies a batch with a small neural network. Its imports make a start far more expensive than a call."""

from pathlib import Path

import numpy as np  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pandas as pd  # type: ignore[import-not-found, import-untyped, unused-ignore]

LAYERS = np.load(Path(__file__).with_name("model.npy"))


def handler(event: dict[str, int], context: object) -> dict[str, int]:
    shape = event["rows"], LAYERS.shape[1]
    batch = pd.DataFrame(np.random.default_rng(0).random(shape, dtype=np.float32))
    signal = batch.sub(batch.mean()).div(batch.std()).to_numpy(dtype=np.float32)
    for weights in LAYERS:
        # Unlike that of matmul, the speed of einsum does not depend on the installed BLAS.
        signal = np.tanh(np.einsum("bi,io->bo", signal, weights))
    return {"label": int(pd.Series(signal.argmax(axis=1)).value_counts().idxmax())}
