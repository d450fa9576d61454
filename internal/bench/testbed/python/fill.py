"""Creates and fills the bucket. Standard input is a JSON object with the file of each key."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.request import Request, urlopen

import bucket


def put(key: str, file: str) -> None:
    # With a presigned URL, neither side computes the SHA-256 of the body.
    kind = "application/octet-stream"
    url = bucket.client.generate_presigned_url("put_object", {"Bucket": bucket.NAME, "Key": key, "ContentType": kind})
    urlopen(Request(url, Path(file).read_bytes(), {"Content-Type": kind}, method="PUT")).close()


if __name__ == "__main__":
    files = json.load(sys.stdin)
    bucket.client.create_bucket(Bucket=bucket.NAME)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(put, files.keys(), files.values()))
