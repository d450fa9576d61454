"""Writes data files KIND-0, KIND-1 and so on: generate.py DIRECTORY KIND=COUNT...

The sizes of a kind grow geometrically, by a factor of 100 from the first file to the last. Models have one size.
"""

import sqlite3
import sys
import zlib
from contextlib import closing
from pathlib import Path
from typing import Any

import numpy as np  # type: ignore[import-not-found, import-untyped, unused-ignore]
from PIL import Image  # type: ignore[import-not-found, import-untyped, unused-ignore]


def shard(path: Path, scale: float, rng: Any) -> None:
    count = round(98 * scale)  # four rows fill a page of 4 KiB
    days, stores = rng.integers(1, 366, count).tolist(), rng.integers(0, 8, count).tolist()
    invoices = np.frombuffer(rng.bytes(980 * count), dtype="V980").tolist()
    rows = zip(days, stores, rng.random(count).tolist(), invoices, strict=True)
    with closing(sqlite3.connect(path)) as db, db:
        db.execute("PRAGMA synchronous = OFF")
        db.execute("CREATE TABLE orders (day INTEGER, store INTEGER, price REAL, invoice BLOB)")
        db.executemany("INSERT INTO orders VALUES (?, ?, ?, ?)", rows)


def photo(path: Path, scale: float, rng: Any) -> None:
    edge = round(160 * scale**0.5)  # noise takes about 2 bytes per pixel
    Image.frombytes("RGB", (edge, edge), rng.bytes(3 * edge * edge)).save(path, format="JPEG", quality=100)


def series(path: Path, scale: float, rng: Any) -> None:
    readings = rng.integers(1 << 12, size=round(15_000 * scale), dtype=np.int32)
    path.write_bytes(zlib.compress(readings.tobytes(), level=1))


def model(path: Path, scale: float, rng: Any) -> None:
    with path.open("wb") as file:
        np.save(file, rng.uniform(-0.5, 0.5, (6, 256, 256)).astype(np.float32))


if __name__ == "__main__":
    writers = {"shard": shard, "photo": photo, "series": series, "model": model}
    for kind, count in (argument.split("=") for argument in sys.argv[2:]):
        for i, scale in enumerate(np.geomspace(1, 100, int(count)).tolist()):
            writers[kind](Path(sys.argv[1], f"{kind}-{i}"), scale, np.random.default_rng(i))
