"""The pipeline's first stage decompresses a series."""

import zlib

import bucket


def handler(event: dict[str, object], context: object) -> dict[str, object]:
    key = bucket.key_of(event)
    return bucket.upload(f"unpacked/{key}", zlib.decompress(bucket.download(key)))
