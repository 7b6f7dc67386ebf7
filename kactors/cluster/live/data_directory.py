"""The data directory of a live cluster.

===================  ==========================================================
``cluster.json``     what it was made with (`LiveSettings`)
``kubeconfig``       the way in for kubectl
``pki/``             certificates, keys and tokens (`identities`)
``hosts/HOST/``      the disk of each host; etcd's data are on those of masters
``logs/PROCESS.log`` the output of the processes
``containers/NODE/`` of containers that are processes: directories and logs
``volumes/``         of all real containers: claimed volumes
``nodes/NODE/``      of real containers: images, volumes and logs
``images/``          archives of images, which every node imports
===================  ==========================================================
"""

from collections.abc import Iterable, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any, Final
from zlib import crc32

import attrs

from kactors.api.service_addresses import IPV6
from kactors.apiserver.authentication.user import User, admin_user
from kactors.cluster.builtin_manifests import DEFAULT_STORAGE_CLASS
from kactors.cluster.live import identities
from kactors.cluster.live.errors import DataDirectoryBroken, NoCluster
from kactors.cluster.live.identities import kubeconfig
from kactors.cluster.live.settings import (
    DEFAULT_MASTERS,
    DEFAULT_NODES,
    REAL_SIZE,
    LiveSettings,
    free_endpoints,
)
from kactors.console.git_ignore import make_ignored_folder
from kactors.console.safe_output import replace_file
from kactors.transport.ca import CA_CERTIFICATE
lazy from kactors.apiserver.audit.policy import load_policy
lazy from kactors.cluster.components import masters, nodes
lazy from kactors.cluster.live.containers.services import check_ipv6
lazy from kactors.cluster.plan import Blueprint

#: The host that the supervisor plays when it looks after the cluster.
SUPERVISOR: Final = "supervisor"
_MODE: Final = 0o600
#: The folders that processes fill later. Those of keys and disks are created by their writers.
_FOLDERS: Final = ("logs", "containers", "volumes", "nodes")


def _absolute_path(path: Path | str) -> Path:
    return Path(path).absolute()


@attrs.frozen
class DataDirectory:
    """The paths in the data directory of one cluster.

    Attributes:
        root: the directory; absolute, as processes in other directories are told about it.
    """

    root: Path = attrs.field(converter=_absolute_path)

    @property
    def pki(self) -> Path:
        """The directory of certificates, keys and tokens."""
        return self.root / "pki"

    @property
    def kubeconfig(self) -> Path:
        """The kubeconfig file for kubectl."""
        return self.root / "kubeconfig"

    @property
    def later_join(self) -> Path:
        """A file that exists if this machine joined its cluster after another one."""
        return self.root / "later-join"

    def disk_of(self, host: str) -> Path:
        """Return the root of a host's disk."""
        return self.root / "hosts" / host

    def containers_of(self, node: str) -> Path:
        """Return the directory for the containers of a node that are processes."""
        return self.root / "containers" / node

    @property
    def volumes(self) -> Path:
        """The directory for volumes that outlive pods."""
        return self.root / "volumes"

    def node(self, node: str) -> Path:
        """Return the directory of a node with real containers."""
        return self.root / "nodes" / node

    @property
    def images(self) -> Path:
        """The directory for image archives, which every node with real containers imports."""
        return self.root / "images"

    @property
    def groups(self) -> str:
        """The name of the cgroup for real containers."""
        return f"/kactors-{crc32(str(self.root.resolve()).encode()):08x}"

    def log_of(self, process: str) -> Path:
        """Return the log file of a process."""
        return self.root / "logs" / f"{process}.log"

    @property
    def _settings_path(self) -> Path:
        return self.root / "cluster.json"

    def settings(self) -> LiveSettings:
        """Return the saved settings of the cluster.

        Raises:
            NoCluster: the directory contains no cluster.
            DataDirectoryBroken: the version of the files is unknown.
        """
        try:
            return LiveSettings.from_json(self._settings_path.read_text(encoding="utf-8"))
        except FileNotFoundError as problem:
            raise NoCluster(
                f"there is no cluster in {str(self.root)!r}: create one with `kactors up`, or say "
                "where it is with --data"
            ) from problem
        except (OSError, UnicodeDecodeError, DataDirectoryBroken) as problem:
            raise DataDirectoryBroken(
                f"cannot read {self._settings_path}: {problem}; repair the file, or choose another "
                "directory with --data"
            ) from problem

    def prepare(
        self,
        *,
        masters: int | None,
        nodes: int | None,
        knobs: Mapping[str, Any],
        without: Iterable[str] = (),
        etcd_port: int | None = None,
        images: str | None = None,
        audit_policy_file: str | None = None,
        audit_log_path: str | None = None,
        ip_families: Iterable[str] = (),
        runtime: str | None = None,
        cri_socket: str | None = None,
        capacity: Mapping[str, str] | None = None,
        address: str | None = None,
        kubernetes: str | None = None,
        now: datetime,
    ) -> LiveSettings:
        """Create the missing files of the cluster; return its settings.

        Args:
            masters: the number of masters; by default that of the existing cluster.
            nodes: the number of nodes; a higher number adds nodes to an existing cluster.
            knobs: the knobs; empty accepts those of an existing cluster.
            without: the components to leave out; empty accepts those of an existing cluster.
            etcd_port: see `LiveSettings`; can change at each start.
            ip_families: the IP families of a new cluster; see `Topology.ip_families`. Empty accepts
                those of an existing one.
            runtime, kubernetes: the runtime and the release of a new cluster; see `LiveSettings`.
            address: see `LiveSettings`; can change at each start.
            now: an aware time.

        Raises:
            ContradictingSettings: the existing cluster has other settings.
            InvalidTopology: no cluster can be made with these.
            LiveClusterError, TlsError, OSError: the files cannot be written or read.
        """
        try:
            settings = self.settings()
        except NoCluster:
            usual = REAL_SIZE if runtime else (DEFAULT_MASTERS, DEFAULT_NODES)
            usual = (1, 1) if cri_socket else usual
            settings = self._new_settings(
                masters=usual[0] if masters is None else masters,
                nodes=usual[1] if nodes is None else nodes,
                runtime=runtime or "",
                cri_socket=cri_socket or "",
                capacity=dict(capacity or {}),
                knobs=knobs,
                without=without,
                storage_class=DEFAULT_STORAGE_CLASS,
                **({"ip_families": ip_families} if ip_families else {}),
                **({"kubernetes": kubernetes} if kubernetes else {}),
            )
        else:
            settings.check_same(
                masters=masters,
                nodes=nodes,
                knobs=knobs,
                without=without,
                ip_families=ip_families,
                runtime=runtime,
                cri_socket=cri_socket,
                kubernetes=kubernetes,
            )
        if IPV6 in settings.ip_families and (settings.images if images is None else images):
            check_ipv6()
        grown = self._grown(settings, nodes or 0)
        everybody = (*grown.hosts, SUPERVISOR, *identities.client_hosts())
        identities.ensure(self.pki, everybody, now=now, addresses=grown.serving_addresses)
        without_https = grown.masters - len(grown.https)
        complete = grown.with_https(self._free_endpoints(grown, without_https))
        if etcd_port is not None:
            complete = attrs.evolve(complete, etcd_port=etcd_port)
        if address is not None:
            complete = attrs.evolve(complete, address=address)
        if images is not None:
            complete = attrs.evolve(complete, images=images)
        complete = self._with_audit(complete, audit_policy_file, audit_log_path)
        if not self._settings_path.exists():
            self._check(complete)
        if complete != settings or not self._settings_path.exists():
            self.write_settings(complete)
        self._write_kubeconfig(complete)
        return complete

    def write_settings(self, settings: LiveSettings) -> None:
        """Save settings for later starts."""
        make_ignored_folder(self.root)
        for name in _FOLDERS:  # the root may be the user's, and then does not ignore itself
            make_ignored_folder(self.root / name)
        replace_file(self._settings_path, settings.to_json(), mode=_MODE)

    def add_nodes(self, count: int, address: str) -> tuple[str, ...]:
        """Add nodes on another machine; return their names.

        Raises:
            InvalidTopology: a cluster with these nodes is impossible.
        """
        settings = self.settings()
        before = settings.processes
        grown = self._grown(settings, settings.nodes + count)
        peers = dict.fromkeys((*settings.peers, address))
        self.write_settings(attrs.evolve(grown, here=before, peers=tuple(peers)))
        return grown.topology.node_names[settings.nodes :]

    def _with_audit(
        self, settings: LiveSettings, policy: str | None, log: str | None
    ) -> LiveSettings:
        """Return the settings with the requested audit log.

        Raises:
            BadAuditPolicy: the policy cannot be used.
        """
        if policy is not None:
            settings = attrs.evolve(settings, audit_policy_file=policy)
        if log is not None:
            settings = attrs.evolve(settings, audit_log_path=log)
        if settings.audit_policy_file:
            load_policy(Path(settings.audit_policy_file))
            if not settings.audit_log_path:
                default = str(self.root.resolve() / "logs" / "audit.log")
                settings = attrs.evolve(settings, audit_log_path=default)
        return settings

    def _grown(self, settings: LiveSettings, nodes: int) -> LiveSettings:
        """Return the settings with at least this many nodes."""
        if nodes <= settings.nodes:
            return settings
        grown = attrs.evolve(settings, nodes=nodes)
        missing = [name for name in grown.hosts if name not in settings.endpoints]
        added = dict(zip(missing, self._free_endpoints(settings, len(missing)), strict=False))
        here = (*settings.here, *missing) if settings.here else ()
        return attrs.evolve(grown, endpoints={**settings.endpoints, **added}, here=here)

    def _free_endpoints(self, settings: LiveSettings, count: int) -> list[str]:
        """Return at least ``count`` endpoints that no host of the cluster uses."""
        if not count:
            return []
        taken = {*settings.endpoints.values(), *settings.https.values()}
        endpoints = free_endpoints(len(taken) + count, str(self.root.resolve()))
        return [endpoint for endpoint in endpoints if endpoint not in taken]

    def kubeconfig_for(self, user: User, *, namespace: str = "") -> str:
        """Return a kubeconfig for a user.

        Args:
            user: the user that the client authenticates as.
            namespace: the default namespace of commands.

        Raises:
            LiveClusterError: the cluster does not exist, or its files are invalid.
        """
        settings = self.settings()
        if not settings.https:
            raise NoCluster(
                f"the cluster in {str(self.root)!r} does not serve HTTPS yet: start it once"
            )
        token = identities.token_authority(self.pki).for_user(user)
        return self._build_kubeconfig(settings, token, user.name, namespace)

    def _build_kubeconfig(
        self, settings: LiveSettings, token: str, user: str, namespace: str
    ) -> str:
        authority = (self.pki / CA_CERTIFICATE).read_bytes()
        return kubeconfig(settings.https, authority, token, user=user, namespace=namespace)

    def _write_kubeconfig(self, settings: LiveSettings) -> None:
        """Write the kubeconfig of an administrator."""
        text = self._build_kubeconfig(
            settings, identities.admin_token(self.pki), admin_user().name, ""
        )
        if not self.kubeconfig.exists() or self.kubeconfig.read_text(encoding="utf-8") != text:
            replace_file(self.kubeconfig, text, mode=_MODE)

    def _check(self, settings: LiveSettings) -> None:
        """Create the configurations of all components once, to detect invalid knobs early."""
        blueprint = Blueprint(settings.topology, identities.token_authority(self.pki))
        blueprint.check_knobs()
        for plan in (*masters(blueprint), *nodes(blueprint)):
            assert plan.actors, f"nothing runs on {plan.name}"

    def _new_settings(self, **wanted: Any) -> LiveSettings:
        settings = LiveSettings(**wanted)
        make_ignored_folder(self.root)
        endpoints = free_endpoints(len(settings.hosts), str(self.root.resolve()))
        return attrs.evolve(settings, endpoints=dict(zip(settings.hosts, endpoints, strict=True)))
