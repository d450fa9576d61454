"""The testbed's S3 bucket."""

import os
from typing import Any

import boto3  # type: ignore[import-not-found, import-untyped, unused-ignore]

NAME = "data"
# Versions of boto3 below 1.28 ignore this variable.
client = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL_S3"])


def key_of(notification: dict[str, Any]) -> str:
    (record,) = notification["Records"]
    return str(record["s3"]["object"]["key"])


def download(key: str) -> bytes:
    response = client.get_object(Bucket=NAME, Key=key)
    return bytes(response["Body"].read())


def upload(key: str, content: bytes) -> dict[str, object]:
    """Stores an object, and describes it for the next stage."""
    client.put_object(Bucket=NAME, Key=key, Body=content)
    return dict(key=key, size=len(content))
