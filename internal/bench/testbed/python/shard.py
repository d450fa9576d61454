"""A report on a SQLite shard that arrives as an input."""

import os
import sqlite3
from contextlib import closing
from pathlib import Path


def report(db: sqlite3.Connection) -> dict[str, object]:
    """Scans the whole table."""
    totals = db.execute("SELECT store, COUNT(*), SUM(price) FROM orders WHERE day <= 30 GROUP BY store")
    return {"stores": list(totals)}


def handler(event: object, context: object) -> dict[str, object]:
    path = next(Path(os.environ["RUBATO_INPUTS"]).glob("00-*"))
    with closing(sqlite3.connect(f"{path.as_uri()}?immutable=1", uri=True)) as db:
        return report(db)
