"""A report on a SQLite shard in S3."""

import sqlite3
from contextlib import closing

import bucket
import shard


def handler(event: dict[str, str], context: object) -> dict[str, object]:
    with closing(sqlite3.connect(":memory:")) as db:
        db.deserialize(bucket.download(event["key"]))
        return shard.report(db)
