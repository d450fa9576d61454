"""Makes the thumbnail of an uploaded photo."""

from io import BytesIO

import bucket
from PIL import Image  # type: ignore[import-not-found, import-untyped, unused-ignore]


def handler(event: dict[str, object], context: object) -> dict[str, object]:
    key = bucket.key_of(event)
    small = BytesIO()
    with Image.open(BytesIO(bucket.download(key))) as photo:
        photo.thumbnail((96, 96))
        photo.save(small, format="JPEG")
    return bucket.upload(f"thumbnails/{key}", small.getvalue())
