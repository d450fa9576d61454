"""Runs one S3 operation with boto3. The type s3Request in s3sdk_test.go describes the event and the result."""

import functools
import hashlib
import io
import json
import urllib.error
import urllib.request
from typing import Any

import boto3
from boto3.s3.transfer import TransferConfig
from botocore import xform_name
from botocore.config import Config
from botocore.exceptions import ClientError

MIB = 1 << 20


@functools.cache
def connect(endpoint: str, key: str, secret: str) -> Any:
    config = Config(signature_version="s3v4", retries={"total_max_attempts": 1})
    return boto3.client("s3", endpoint_url=endpoint, aws_access_key_id=key, aws_secret_access_key=secret, config=config)


def digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def fetch(url: str, body: bytes | None) -> dict[str, Any]:
    request = urllib.request.Request(url, body, {"Content-Type": "text/plain"}, method="PUT" if body else "GET")
    try:
        with urllib.request.urlopen(request) as response:
            headers = response.headers
            return {"Body": digest(response.read()), "ETag": headers["ETag"], "ContentType": headers["Content-Type"]}
    except urllib.error.HTTPError as e:
        return {"Status": e.code}


def run(s3: Any, op: str, params: dict[str, Any], body: bytes | None) -> dict[str, Any]:
    if op == "Upload":
        config = TransferConfig(multipart_threshold=5 * MIB, multipart_chunksize=5 * MIB)
        s3.upload_fileobj(io.BytesIO(body or b""), params["Bucket"], params["Key"], Config=config)
        return {}
    if op == "Download":
        config = TransferConfig(multipart_threshold=MIB, multipart_chunksize=MIB)
        s3.download_file(params["Bucket"], params["Key"], "/tmp/object", Config=config)
        with open("/tmp/object", "rb") as f:
            return {"Body": digest(f.read())}
    if op == "Presigned":
        return fetch(s3.generate_presigned_url("put_object" if body else "get_object", params), body)
    result = getattr(s3, xform_name(op))(**params, **({} if body is None else {"Body": body}))
    del result["ResponseMetadata"]
    if "Body" in result:
        result["Body"] = digest(result["Body"].read())
    return json.loads(json.dumps(result, default=str))


def lambda_handler(event: dict[str, Any], context: object) -> dict[str, Any]:
    body = None
    if content := event.get("Content"):
        body = (content["Pattern"].encode() * (content["Size"] // len(content["Pattern"]) + 1))[: content["Size"]]
    try:
        return run(connect(event["Endpoint"], event["KeyID"], event["Secret"]), event["Op"], event["Params"], body)
    except ClientError as e:
        return {"Status": e.response["ResponseMetadata"]["HTTPStatusCode"], "Code": e.response["Error"]["Code"]}
