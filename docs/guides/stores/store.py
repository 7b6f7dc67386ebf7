"""The store of main.go, for ``kactors store``."""

from urllib.error import HTTPError
from urllib.request import Request, urlopen

from kactors.testing import Refused, Store


class Client:
    """Reads and writes keys through one member."""

    def __init__(self, member: str) -> None:
        self.url = f"http://{member}/keys/"

    def read(self, key: str) -> str | None:
        """Return the value of a key."""
        return self.ask(Request(self.url + key)) or None

    def write(self, key: str, value: str) -> None:
        """Set a key."""
        self.ask(Request(self.url + key, value.encode(), method="PUT"))

    def ask(self, request: Request) -> str:
        """Return the answer of the member."""
        try:
            with urlopen(request, timeout=3) as answer:
                return answer.read().decode()
        except HTTPError as problem:
            if problem.code == 421:  # it is not the leader
                raise Refused from problem
            raise


STORE = Store(
    members={
        "m1": "./server m1 m2 m3",
        "m2": "./server m2 m1 m3",
        "m3": "./server m3 m1 m2",
    },
    client=Client,
)
