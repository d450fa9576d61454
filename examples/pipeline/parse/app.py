"""Step 1: converts the access log incoming/NAME to JSON lines in parsed/NAME."""

import json
import re
from typing import Any
from urllib.parse import unquote_plus

import boto3

s3 = boto3.client("s3")

# The Common Log Format, as Apache and nginx write it.
LINE = re.compile(r'^(?P<client>\S+) \S+ \S+ \[(?P<time>.+?)\] "\S+ (?P<path>\S+) \S+" (?P<status>\d+)', re.MULTILINE)


def lambda_handler(event: dict[str, Any], context: object) -> None:
    for record in event["Records"]:
        bucket, key = record["s3"]["bucket"]["name"], unquote_plus(record["s3"]["object"]["key"])
        log = s3.get_object(Bucket=bucket, Key=key)["Body"].read().decode(errors="replace")
        lines = "".join(json.dumps(match.groupdict()) + "\n" for match in LINE.finditer(log))
        s3.put_object(Bucket=bucket, Key="parsed/" + key.removeprefix("incoming/"), Body=lines.encode())
