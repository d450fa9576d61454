"""A password check, which only computes."""

import hashlib


def handler(event: object, context: object) -> dict[str, object]:
    return {"hash": hashlib.pbkdf2_hmac("sha256", b"password", b"salt", 30_000).hex()}
