"""Callers that add items to carts through the chart's Service, and remember what was acknowledged."""

import http.client
import json
import select
import threading
import time
from collections import Counter
from typing import Any

CARTS = 8
PAUSE_SECONDS = 0.4


class Caller(threading.Thread):
    """Each command adds a product of its own, so a lost command and a doubled one cannot hide each other."""

    def __init__(self, name: str, address: str, keeps_connection: bool) -> None:
        super().__init__(name=name, daemon=True)
        self.connection = http.client.HTTPConnection(address, timeout=30)
        self.keeps_connection = keeps_connection
        self.stopping = threading.Event()
        self.acknowledged = 0
        self.failures: list[str] = []
        self.seconds: list[float] = []

    def run(self) -> None:
        is_open = False
        while is_open or not self.stopping.is_set():
            began = time.monotonic()
            try:
                self.add(self.acknowledged)
                self.acknowledged += 1
                is_open = False
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(f"{time.strftime('%T')} {self.name}-{self.acknowledged}: {error!r}")
                self.connection.close()
                is_open = True
            self.seconds.append(time.monotonic() - began)
            time.sleep(PAUSE_SECONDS)

    def add(self, number: int) -> None:
        item = json.dumps({"productId": str(number), "name": "Kettle", "quantity": 1}).encode()
        headers = {"content-type": "application/json", "idempotency-key": f"{self.name}-{number}"}
        self.call("POST", f"/cart/{self.name}-{number % CARTS}/items/add", item, headers)

    def call(self, method: str, path: str, body: bytes | None, headers: dict[str, str]) -> Any:
        # Like any pool, this does not use a connection that the server has closed.
        if self.connection.sock and select.select([self.connection.sock], [], [], 0)[0]:
            self.connection.close()
        self.connection.request(method, path, body, headers)
        response = self.connection.getresponse()
        content = response.read()
        if not self.keeps_connection:
            self.connection.close()
        if response.status != 200:
            raise http.client.HTTPException(response.status, content)
        return json.loads(content)

    def verify(self) -> None:
        # Today's pods must know the keys that the earlier ones acknowledged.
        for number in range(0, self.acknowledged, CARTS + 1):
            self.add(number)
        stored: Counter[int] = Counter()
        for cart in range(CARTS):
            for item in self.call("GET", f"/carts/{self.name}-{cart}", None, {}).get("items", []):
                stored[int(item["productId"])] += item["quantity"]
        expected = Counter(range(self.acknowledged))
        assert stored == expected, f"{self.name}: lost {list(expected - stored)}, doubled {list(stored - expected)}"
