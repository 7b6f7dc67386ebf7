"""The guide's client, with a server that forgets."""

from store import Client

from kactors.testing import Store

STORE = Store(members={"m1": "python memory_server.py"}, client=Client)
