"""Turns the PDFs of a bucket into text, page by page. Each handler is one function of app.yaml."""

import io
import json
import os
from typing import Any

import boto3
from pypdf import PdfReader, PdfWriter

s3 = boto3.client("s3")
functions = boto3.client("lambda", endpoint_url=os.environ.get("RUBATO_CALLS_URL"), region_name="us-east-1")


def read(bucket: str, key: str) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=key)["Body"].read())


def split(document: dict[str, str], context: object) -> list[str]:
    """Stores each page as a PDF, and queues a call of page for it."""
    bucket = document["bucket"]
    keys = []
    for number, content in enumerate(PdfReader(io.BytesIO(read(bucket, document["key"]))).pages):
        key = f"pages/{document['key']}/{number}"
        writer, single = PdfWriter(), io.BytesIO()
        writer.add_page(content)
        writer.write(single)
        s3.put_object(Bucket=bucket, Key=key, Body=single.getvalue())
        payload = json.dumps({"bucket": bucket, "key": key})
        functions.invoke(FunctionName="page", InvocationType="Event", Payload=payload)
        keys.append(key)
    return keys


def page(single: dict[str, str], context: object) -> None:
    """Extracts the text of one page. OCR would go here."""
    text = PdfReader(io.BytesIO(read(single["bucket"], single["key"]))).pages[0].extract_text()
    s3.put_object(Bucket=single["bucket"], Key=single["key"] + ".txt", Body=text.encode())


def join(record: dict[str, Any], context: object) -> None:
    """Runs once for each document, with the request and the result of its split."""
    document = record["requestPayload"]
    text = b"\f".join(read(document["bucket"], key + ".txt") for key in record["responsePayload"])
    s3.put_object(Bucket=document["bucket"], Key=f"text/{document['key']}.txt", Body=text)
    print("joined", document["key"])


def report(record: dict[str, Any], context: object) -> None:
    """Runs once for each batch."""
    print("documents in the batch:", record["responsePayload"]["lines"])
