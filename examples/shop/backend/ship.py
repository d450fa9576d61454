"""Step 2 of an order. As the destination of charge, it receives the record of that call."""

from typing import Any

import ledger


def handler(event: dict[str, Any], context: Any) -> dict[str, str]:
    order, payment = event["requestPayload"], event["responsePayload"]
    ledger.record("ship", context, order=order["order"])
    return {"shipped": order.get("item", ""), "receipt": payment["receipt"]}
