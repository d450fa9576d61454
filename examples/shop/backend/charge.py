"""Step 1 of an order. After an exception Rubato retries the call, and finally keeps it as a dead letter."""

import os
from typing import Any

import ledger


def handler(order: dict[str, str], context: Any) -> dict[str, str]:
    ledger.record("charge", context, order=order["order"])
    # These checks stand for a payment provider. Give a real one the order's ID as an idempotency key.
    if not os.environ["PAYMENT_KEY"].startswith("test_"):
        raise PermissionError("the payment provider rejected the key")
    if order.get("card") == "declined":
        raise ValueError("the card was declined")
    return {"order": order["order"], "receipt": f"receipt-{order['order']}"}
