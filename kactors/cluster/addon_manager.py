"""The addon manager, which keeps the objects of a cluster's addons in existence.

It works in upstream's mode ``EnsureExists``: a deleted object is created again, and a changed one
stays changed. There is no leader election, because an object can be created only once, whichever
replica comes first.

Source: kubernetes cluster/addons/addon-manager/kube-addons-main.sh.
"""

from typing import Final

import attrs

from kactors.actors import Actor
from kactors.actors.supervision import above
from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.client.config import ClientConfig
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.cluster.builtin_manifests import default_storage_class
from kactors.cluster.manifests import ensure_exists
from kactors.cluster.readiness import is_starting
from kactors.interpreter import classes
from kactors.runtime import sleep

ADDON_MANAGER: Final = "addon-manager"

_RETRY_SECONDS: Final = 1.0
_START_SECONDS: Final = 3.0
#: Maximum wait for nodes that start with the masters to accept pods.
_NODES_SECONDS: Final = 10
_NODES_LOOKED_AT: Final = 100


@classes.frozen(kw_only=True)
class AddonManagerConfig:
    """The configuration of an addon manager.

    Attributes:
        client: how to reach the apiservers, as ``system:addon-manager``.
        manifests: the objects to create, in order.
        check_seconds: the time between two checks, stretched by up to a tenth.
        storage_class: the name of a default StorageClass that is to be there, whose volumes are
            simulated; empty for none.
    """

    client: ClientConfig
    manifests: tuple[Object, ...]
    check_seconds: float = attrs.field(default=60.0, validator=above(0))
    storage_class: str = ""

    @property
    def all_manifests(self) -> tuple[Object, ...]:
        """The manifests, including the default StorageClass if it is enabled."""
        if not self.storage_class:
            return self.manifests
        return (*self.manifests, default_storage_class(self.storage_class))


class AddonManager(Actor):
    """One replica of the addon manager.

    Attributes:
        created: the number of objects that it has created since its start.
    """

    def __init__(self, config: AddonManagerConfig) -> None:
        self.created = 0
        self._config = config

    async def on_start(self) -> None:
        """Start to apply the addons' manifests."""
        self._client = Client.connect(self, self._config.client)
        self.start_soon(self._keep, name="addons")

    async def _keep(self) -> None:
        """Apply the add-ons' manifests, and repeat it periodically."""
        chance = self.random("addons")
        await sleep(_START_SECONDS + chance.random())  # not all replicas at once
        await self._until_nodes_take_pods()
        while True:
            try:
                for manifest in self._config.all_manifests:
                    if await ensure_exists(self._client, manifest):
                        self.created += 1
                pause = self._config.check_seconds
            except ApiError, ClientError:
                pause = _RETRY_SECONDS
            await sleep(pause * (1.0 + 0.1 * chance.random()))

    async def _until_nodes_take_pods(self) -> None:
        """Wait for nodes that have just started, so that replicas of an addon are distributed."""
        nodes = self._client.resource("nodes")
        for _ in range(_NODES_SECONDS):
            try:
                page = await nodes.list_page(limit=_NODES_LOOKED_AT)
                if not any(map(is_starting, page.items)):
                    return
            except ApiError, ClientError:
                pass  # the apiservers start, too
            await sleep(1.0)
