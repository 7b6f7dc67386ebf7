"""Tests replicated stores that are executables, from their commands and a small client.

`store` defines the description that users write, `schedule` draws faults and operations, `clients`
sends the requests, `history` checks their answers, `run` executes one run, and `ready_made`
describes existing stores.
"""

from kactors.testing.stores.store import BrokenPromise as BrokenPromise
from kactors.testing.stores.store import Refused as Refused
from kactors.testing.stores.store import Store as Store
from kactors.testing.stores.store import StoreError as StoreError
