"""Three members of etcd with leases that clients keep alive, for ``kactors store``."""

import json
import time
import urllib.request
from typing import Any

from kactors.testing import READY_MADE, BrokenPromise, EtcdGatewayClient, Store

TTL = 2


class Client(EtcdGatewayClient):
    """Keeps a lease alive through one member, before each of its requests."""

    def __init__(self, member: str) -> None:
        super().__init__(member)
        self.member = member
        self.lease = ""
        self.renewed = 0.0

    def read(self, key: str) -> str | None:
        """Return the value of a key."""
        self.keep_alive()
        return super().read(key)

    def write(self, key: str, value: str) -> None:
        """Set a key."""
        self.keep_alive()
        super().write(key, value)

    def keep_alive(self) -> None:
        """Renew the lease, which has to be there if its time was not over."""
        now = time.monotonic()
        if not self.lease:
            self.lease = self.ask("grant", TTL=TTL)["ID"]
        elif "TTL" not in self.ask("keepalive", ID=self.lease)["result"]:
            age = time.monotonic() - self.renewed
            if age < TTL:
                gone = f"{age:.1f} s after {self.member} has renewed it"
                raise BrokenPromise(f"a lease of {TTL} s is gone {gone}")
            self.lease = ""
        self.renewed = now

    def ask(self, action: str, **body: Any) -> Any:
        """Return the answer to a request about leases."""
        url = f"http://{self.member}:2379/v3/lease/{action}"
        with urllib.request.urlopen(url, json.dumps(body).encode(), timeout=1) as answer:
            return json.load(answer)


STORE = Store(members=READY_MADE["etcd"].members, client=Client, faults=("disk",))
