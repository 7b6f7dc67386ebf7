"""Starts the programs of a scenario, as their pods say if they have some, and judges their ends."""

import shlex
import stat
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from operator import itemgetter
from pathlib import Path, PurePosixPath
from typing import Any, Final
from zlib import crc32

import attrs

from kactors.api.meta import labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.apiserver.authentication.user import service_account_user
from kactors.cluster.custom_components import CustomProgram
from kactors.cluster.simulated import SimulatedCluster
from kactors.interpreter import classes
from kactors.node.errors import ConfigMissing, ContainerNotStarted, VolumeNotReady
from kactors.node.machine import Life
from kactors.node.pods.environment import environment_of, expand
from kactors.node.pods.folders import FileModes, common_user, file_modes, volume_group
from kactors.node.pods.mounts import clean_path, mounts_of, part_of_volume
from kactors.node.proxy.variables import variables_for
from kactors.node.runtime.cri import VolumeDir
from kactors.scenario.runner.ground_truth import GroundTruth
lazy from kactors.cluster.http_front import IN_CLUSTER
lazy from kactors.programs.command import is_python
lazy from kactors.programs.endings import ends_at_every_start, panic_of
lazy from kactors.programs.files.handover import Change
lazy from kactors.programs.native.machine_disk import MachineDisk

#: Time in which a program may exit while it waits for another one, or for a new definition.
_PATIENCE_S: Final = 10.0
#: Time in which a restarted program may fail again; an operator first waits 15 s for its lease.
_RELAPSE_S: Final = 30.0
#: The cluster's own mount, whose files every program gets anyway.
_ACCOUNT: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
_NOT_STARTED: Final = (ConfigMissing, ContainerNotStarted, VolumeNotReady)

#: The modes and contents of files, links and folders, by their paths; parents come first.
_Entries = dict[str, tuple[int, bytes]]


@classes.define(eq=False)
class _Member:
    """The state of one program.

    Attributes:
        command: the one that runs, or is to run next.
        program: the started program; None while it waits.
        problem: the reason for which it waits.
        variables: those of its pod's container at its latest start.
        volumes, mounts: the kubelet's directories for its pod, by name and by mount path.
        files: the entries that its host has got from these.
        excused: the number of its ends up to the last second in which the cluster was not calm.
        judged: the number of its ends that have been searched for panics.
    """

    custom: CustomProgram
    command: str | Callable[[], Any]
    program: Any = None
    problem: str = ""
    variables: Mapping[str, str] = attrs.Factory(dict)
    volumes: Mapping[str, VolumeDir] | None = None
    mounts: Mapping[str, VolumeDir] = attrs.Factory(dict)
    files: _Entries = attrs.Factory(dict)
    excused: int = 0
    judged: int = 0

    @property
    def has_just_failed(self) -> bool:
        """True if it has failed in a calm cluster, and has not run for long since."""
        exits = self.program.exits[self.excused :] if self.program else ()
        if not exits or not exits[-1].status:
            return False
        ago_s = self.program.host.machine.clock.monotonic_ns() / 1e9 - exits[-1].at
        return bool(ago_s < (self.custom.restart_after or 0) + _RELAPSE_S)


class Programs:
    """The programs of a run; create it before the cluster runs."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        truth: GroundTruth,
        programs: Sequence[CustomProgram],
    ) -> None:
        self._cluster = cluster
        self._truth = truth
        self._members = [_Member(custom, custom.earlier or custom.program) for custom in programs]
        self._calm_since_s = 0.0
        for member in self._members:
            if member.custom.pod:
                cluster.world.add_host(member.custom.name)
            else:
                self._start(member)
            for alias in member.custom.aliases:
                cluster.world.network.tcp.names.add(alias, member.custom.name)

    def __bool__(self) -> bool:
        return bool(self._members)

    @property
    def waiting(self) -> list[str]:
        """The reason for each program that has not been started yet."""
        return [
            f"{member.custom.name} cannot start: {member.problem}"
            for member in self._members
            if member.program is None
        ]

    @property
    def ends(self) -> int:
        """The number of times that the programs have ended by themselves."""
        return sum(len(member.program.exits) for member in self._members if member.program)

    @property
    def may_be_looping(self) -> bool:
        """True while it is too early to say whether a program fails at every start."""
        return any(member.has_just_failed for member in self._members)

    def process_of(self, name: str) -> Any:
        """Return the latest process of a program; None if it has not started."""
        programs = (member.program for member in self._members if member.custom.name == name)
        return getattr(next(programs), "process", None)

    def look(self, scenario_s: float | None) -> None:
        """Start and upgrade programs, and update their files; called once in each second.

        Args:
            scenario_s: scenario time; None before it begins.
        """
        for member in self._members:
            custom = member.custom
            host = self._cluster.world.hosts[custom.name]
            due = scenario_s is not None and scenario_s >= custom.upgrade_at_s
            if due and member.command != custom.program:
                host.undeploy(custom.name)
                member.command, member.program = custom.program, None
            try:
                if member.program is None and custom.name not in host.system.cells:
                    self._start(member)
                elif member.program is not None and custom.pod:
                    pod = self._require_pod(custom)
                    self._name_after_services(custom.name, pod)
                    self._mount(member, pod)
                    _copy_changes(member, pod)
            except _NOT_STARTED as problem:
                member.problem = str(problem)

    def _name_after_services(self, host: str, pod: Object) -> None:
        """Give a host the names of its pod's Services; operators create some for their webhooks."""
        for service in self._truth.in_namespace("services", namespace_of(pod)):
            selector = field(service, "spec", "selector")
            if selector and selector.items() <= labels_of(pod).items():
                name = f"{name_of(service)}.{namespace_of(pod)}.svc"
                self._cluster.world.network.tcp.names.add(name, host)

    def _start(self, member: _Member) -> None:
        """Start a program.

        Raises:
            ConfigMissing, ContainerNotStarted, VolumeNotReady: its pod, or something that the pod
                needs, is missing.
        """
        custom, command = member.custom, member.command
        options: dict[str, Any] = {}
        if custom.pod:
            pod = self._require_pod(custom)
            variables = self._create_container(member, pod)
            account = pod["spec"].get("serviceAccountName") or "default"
            options = {
                "environment": {"HOSTNAME": pod["metadata"]["name"], **variables},
                "user": service_account_user(namespace_of(pod), account),
            }
            # Executables find the cluster both ways; Python programs get one of them.
            options["in_cluster"] = not isinstance(command, str) or is_python(command)
            if isinstance(command, str):
                command = shlex.join(expand(word, variables) for word in shlex.split(command))
        if custom.root:
            hosts = self._cluster.world.hosts
            host: Any = hosts.get(custom.name) or self._cluster.world.add_host(custom.name)
            disk = MachineDisk.of(host.machine)
            disk.image, disk.directory = Path(custom.root), custom.directory or "/"
        member.excused = member.judged = 0
        member.program = self._cluster.run_program(
            command, name=custom.name, restart_after=custom.restart_after, **options
        )
        if custom.pod:
            member.files = dict.fromkeys(member.files, (0, b""))  # an earlier version had them
            _copy_changes(member, pod)
            member.program.on_start.append(partial(self._renew, member, variables))
        if isinstance(command, str) and not is_python(command):
            member.program.must_pause = custom.must_pause

    def _create_container(self, member: _Member, pod: Object) -> Mapping[str, str]:
        """Take the present variables and mounts, and return the former; raises as `_start`."""
        member.variables, member.volumes = self._variables_of(pod), None
        self._mount(member, pod)
        return member.variables

    def _renew(self, member: _Member, first: Mapping[str, str]) -> None:
        """Give a program that starts again what a new container would get, if one could start."""
        with suppress(*_NOT_STARTED):
            pod = self._require_pod(member.custom)
            now = self._create_container(member, pod)
            changed = (name for name in {**first, **now} if first.get(name) != now.get(name))
            member.program.changed_variables = {name: now.get(name) for name in changed}
            _copy_changes(member, pod)

    def _require_pod(self, custom: CustomProgram) -> Object:
        namespace, _, name = custom.pod.rpartition("/")
        pod = self._truth.get("pods", namespace or "default", name)
        if pod is None or not (pod.get("status") or {}).get("podIP"):
            raise ConfigMissing(
                f"its pod {custom.pod} {'has not started' if pod else 'is missing'}"
            )
        return pod

    def _life_of(self, pod: Object) -> Life:
        """Return the node on which a pod's volumes are mounted. Raises: `VolumeNotReady`."""
        life = self._cluster.observer.life_of(pod["spec"].get("nodeName") or "")
        if life is None or uid_of(pod) not in life.volumes:
            raise VolumeNotReady(f"the volumes of its pod {name_of(pod)} are not mounted")
        return life

    def _variables_of(self, pod: Object) -> dict[str, str]:
        """Return the variables of a pod's first container. Raises: as `_start`."""
        namespace, life = namespace_of(pod), self._life_of(pod)
        node = self._truth.get("nodes", "", pod["spec"]["nodeName"]) or {}
        has_links = pod["spec"].get("enableServiceLinks") is not False
        return environment_of(
            pod,
            pod["spec"]["containers"][0],
            lambda wanted: self._truth.get(wanted.resource, namespace, wanted.name),
            allocatable=field(node, "status", "allocatable"),
            services={**variables_for(life.services, namespace if has_links else ""), **IN_CLUSTER},
            read_file=partial(life.runtime.read_volume, pod, life.volumes[uid_of(pod)]),
        )

    def _mount(self, member: _Member, pod: Object) -> None:
        """Take the mounts of a pod that is new, or whose node has restarted; raises as `_start`."""
        volumes = self._life_of(pod).volumes[uid_of(pod)]
        if volumes is not member.volumes:
            member.mounts = mounts_of(pod, pod["spec"]["containers"][0], volumes, member.variables)
            member.volumes = volumes

    def failures(self, now_s: float, *, calm: bool) -> Iterator[tuple[str, str]]:
        """Yield a signature and a text for each program that fails at every start.

        Args:
            now_s: virtual time.
            calm: whether the control plane works, without faults or steps that are still to come.
                Otherwise a program may rightly end.
        """
        if not calm:
            self._calm_since_s = now_s
        for member in self._members:
            program = member.program
            if program is None or not program.exits:
                continue
            if not calm:
                member.excused = len(program.exits) if program.restarts else 0
            elif now_s - self._calm_since_s >= _PATIENCE_S and (
                text := ends_at_every_start(program, member.excused)
            ):
                yield f"ends at every start: {member.custom.name}", text

    def panics(self) -> Iterator[tuple[str, str]]:
        """Yield a signature and a text for each program that Go's runtime has just ended."""
        for member in self._members:
            if member.program is not None and member.judged < len(member.program.exits):
                member.judged = len(member.program.exits)
                if panic := panic_of(member.program):
                    yield "panics", f"{member.custom.name} ends with {panic}"


def _copy_changes(member: _Member, pod: Object) -> None:
    """Copy to a program's host what the kubelet has changed in the volumes of its pod."""
    before, member.files = member.files, _mounted_files(member, pod)
    for path in reversed(before):
        if path not in member.files:
            member.program.provide(Change(path))
    for path, entry in member.files.items():
        if entry != before.get(path):
            member.program.provide(Change(path, *entry))


def _mounted_files(member: _Member, pod: Object) -> _Entries:
    """Return all that the mounts of a program show."""
    specs = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
    entries: _Entries = {}
    wanted = pod["spec"]["containers"][0].get("volumeMounts") or ()
    for mount in sorted(wanted, key=itemgetter("mountPath")):
        spec, top = specs[mount["name"]], PurePosixPath(clean_path(mount["mountPath"]))
        if str(top) == _ACCOUNT or "hostPath" in spec:
            continue
        for folder in (*reversed(top.parents), top):  # an inner mount hides outer files
            if folder == top or str(folder.parent) in entries:
                entries[str(folder)] = stat.S_IFDIR, b""
        files = member.mounts[mount["mountPath"].rstrip("/")].files
        modes = file_modes(spec, common_user(pod), volume_group(pod))
        part = part_of_volume(mount, member.variables)
        if modes is not None and not part:
            top = _add_links(entries, top, files)
        for name, data in files.items():
            mode = (modes or FileModes()).of(str(PurePosixPath(part, name)))
            entries[str(top / name)] = stat.S_IFREG | mode, data
    return entries


def _add_links(entries: _Entries, top: PurePosixPath, files: Mapping[str, bytes]) -> PurePosixPath:
    """Add the links of `write_atomically`, which watchers follow; return the folder for files."""
    version = f"..{crc32(repr(sorted(files.items())).encode())}"
    entries[str(top / version)] = stat.S_IFDIR, b""
    entries[str(top / "..data")] = stat.S_IFLNK, version.encode()
    for name in (path.partition("/")[0] for path in files):
        entries[str(top / name)] = stat.S_IFLNK, f"..data/{name}".encode()
    return top / version
