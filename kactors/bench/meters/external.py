"""Prepares an external scheduler, such as kube-scheduler or Volcano, for a benchmark.

``kactors bench --scheduler COMMAND`` measures an executable instead of kactors' own scheduler.
`read_scheduler` parses that option, and runs the executable with ``--help`` and ``--version`` to
learn which flags it has. The resulting `ExternalScheduler` builds the command line and the
configuration file for each measurement. Other modules start the process.

The scheduler must only ever reach the cluster that is measured. So its kubeconfig is replaced in
its flags, its configuration and its environment, and a command that names a cluster is refused.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import attrs

from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.bench.errors import BenchError, BrokenConfig
from kactors.bench.workloads.config import find_scheduler_config
from kactors.programs.command import split_env

#: The ``spec.schedulerName`` of pods that name no scheduler.
DEFAULT_NAME: Final = "default-scheduler"
#: The scheduler's limit of API requests per second, as in Kubernetes' own benchmark. With the
#: default of 50, the benchmark would only measure that limit.
REQUESTS_PER_SECOND: Final = 5000
#: Flags that a scheduler gets if its ``--help`` names them, and its command does not.
_FLAGS: Final = {
    "leader-elect": "false",
    "secure-port": "0",
    "kube-api-qps": str(REQUESTS_PER_SECOND),
    "kube-api-burst": str(REQUESTS_PER_SECOND),
}
LOOPBACK: Final = "127.0.0.1"
#: The flag of kube-scheduler that lists the URL paths which need no authorization.
_OPEN_PATHS_FLAG: Final = "authorization-always-allow-paths"
#: The timeout for ``--help`` and ``--version``.
_HELP_SECONDS: Final = 20.0
#: An error quotes this many lines of the scheduler's output, each cut to this length.
_LAST_LINES: Final = 3
_LINE_LENGTH_MAX: Final = 400
_PORT_MAX: Final = 65_535


class MetricsPort(NamedTuple):
    """The port of the loopback interface at which a scheduler serves ``/metrics``.

    Attributes:
        is_secure: whether it speaks HTTPS.
        flags: the flags that make the scheduler open this port, by name.
    """

    number: int
    is_secure: bool
    flags: Mapping[str, str]


@attrs.frozen(kw_only=True)
class ExternalScheduler:
    """An executable that schedules pods.

    Attributes:
        name: its name in the results.
        words: the user's command line, without the ``--config`` whose file is in ``config``.
        scheduler_name: the ``spec.schedulerName`` of the pods that it takes.
        known_flags: the long options that its ``--help`` names.
        minor: 31 if ``--version`` prints ``Kubernetes v1.31.0``; None if it names no such version.
        config: its KubeSchedulerConfiguration, if it has one.
        manifests: objects that must exist before it starts, such as CRDs.
    """

    name: str
    words: tuple[str, ...]
    scheduler_name: str = DEFAULT_NAME
    known_flags: frozenset[str] = frozenset()
    minor: int | None = None
    config: Object | None = None
    manifests: tuple[Object, ...] = ()

    def metrics_port(self, free: int) -> MetricsPort | None:
        """Return the port for the scheduler's metrics; None if they cannot be read.

        The port needs no credentials, so it is only opened on the loopback interface.

        Args:
            free: an unused port, which is taken unless the user's command names one.
        """
        if self.known_flags >= {"secure-port", "bind-address", _OPEN_PATHS_FLAG}:  # kube-scheduler
            port = _value_of(self.words, "secure-port") or str(free)
            if _value_of(self.words, "bind-address") not in {None, LOOPBACK}:
                return None
            paths = "/healthz,/readyz,/livez,/metrics"
            flags = {"secure-port": port, "bind-address": LOOPBACK, _OPEN_PATHS_FLAG: paths}
        elif self.known_flags >= {"listen-address", "enable-metrics"}:  # Volcano
            address = _value_of(self.words, "listen-address") or f"{LOOPBACK}:{free}"
            port = address.removeprefix(f"{LOOPBACK}:")
            flags = {"listen-address": address, "enable-metrics": "true"}
        else:
            return None
        # The user's command may turn the port off with 0, or name another address before it.
        if not (port.isdecimal() and 0 < int(port) <= _PORT_MAX):
            return None
        return MetricsPort(int(port), is_secure="secure-port" in flags, flags=flags)

    def command(
        self, kubeconfig: str, config_path: str, metrics: MetricsPort | None = None
    ) -> list[str]:
        """Return the command line for a measurement; the user's own flags take precedence.

        Args:
            kubeconfig: the path of the kubeconfig for the measured cluster.
            config_path: the path of a file to which the caller writes `config_text`.
            metrics: the result of `metrics_port`, if the metrics are to be read.
        """
        flags = {"kubeconfig": kubeconfig, **_FLAGS, **(metrics.flags if metrics else {})}
        added = [
            f"--{flag}={value}"
            for flag, value in flags.items()
            if flag in self.known_flags and _value_of(self.words, flag) is None
        ]
        if self.config:
            added.append(f"--config={config_path}")
        return [*self.words, *added]

    def config_text(self, kubeconfig: str) -> str:
        """Return a copy of the configuration that connects to the measured cluster.

        kube-scheduler ignores ``--kubeconfig`` if it has a configuration file, and the file of a
        real installation names the real cluster.
        """
        config = self.config or {}
        limits = {"qps": REQUESTS_PER_SECOND, "burst": REQUESTS_PER_SECOND}
        connection = {**limits, **(config.get("clientConnection") or {}), "kubeconfig": kubeconfig}
        return json.dumps({**config, "clientConnection": connection})

    def ended(self, status: int, output: str) -> BenchError:
        """Return the error for a scheduler that has exited."""
        return BenchError(f"{self.name} has exited with status {status}{last_lines(output)}")


def takes_no_pods(scheduler_name: str, seconds: float, probe: Object, output: str) -> BenchError:
    """Return the error for a scheduler that has not bound the probe in time.

    The probe is a pod that fits on its node. It is created before a measurement, to see that the
    scheduler works.
    """
    reason = (get_condition(probe, "PodScheduled") or {}).get("message") or (
        "name the right one with --scheduler-name, and the scheduler's CRDs with "
        "--scheduler-manifests"
    )
    return BenchError(
        f"a first pod with the schedulerName {scheduler_name} got no node in {seconds:g} s: "
        f"{reason}{last_lines(output)}"
    )


def last_lines(output: str) -> str:
    """Return the end of a program's output, to be appended to a sentence."""
    lines = output.strip().splitlines()
    crash = next((line for line in lines if line.startswith(("panic:", "Error:"))), None)
    # The reason for a crash is followed by a stack trace or by the usage, which say less.
    shown = [crash] if crash else lines[-_LAST_LINES:]
    if not shown:
        return ""
    return "; its output:\n  " + "\n  ".join(line[:_LINE_LENGTH_MAX] for line in shown)


def read_scheduler(
    text: str,
    *,
    scheduler_name: str | None = None,
    config: Path | None = None,
    manifests: Sequence[Object] = (),
    say: Callable[[str], None] = lambda _warning: None,
) -> ExternalScheduler:
    """Parse ``[NAME=]COMMAND``, and ask the executable for its flags.

    Args:
        text: the value of ``--scheduler``. The command may begin with ``env VARIABLE=VALUE``.
        scheduler_name: by default the name in its configuration or on its command line.
        config: a KubeSchedulerConfiguration, for a command without ``--config``.
        manifests: objects that must exist before the scheduler starts.
        say: called with a warning if ``config`` is not used.

    Raises:
        BenchError: there is no such executable, or the command chooses a cluster itself.
    """
    named = re.fullmatch(r"(?P<name>[\w.+-]+)=(?P<command>.*)", text, re.DOTALL)
    try:
        words = shlex.split(named["command"] if named else text)
    except ValueError as problem:
        raise BenchError(f"--scheduler {text!r}: {problem}") from None
    variables, command = split_env(words)  # `command` is the end of `words`, without ``env ...``
    if not command or (executable := shutil.which(command[0])) is None:
        raise BenchError(
            f"--scheduler: there is no executable {''.join(command[:1])!r}: give its path, or add "
            "its folder to PATH"
        )
    if "KUBECONFIG" in variables or any(
        _value_of(words, flag) is not None for flag in ("kubeconfig", "master")
    ):
        raise BenchError(
            f"--scheduler {text!r} names a cluster: remove that, since kactors connects the "
            "scheduler to the cluster that it measures"
        )
    name = named["name"] if named else Path(command[0]).name
    # Replays of traces run the executable in a sandbox. That has the executable's folder, but not
    # the symbolic links that lead to it, so the command gets the folder's real path.
    executable_index = len(words) - len(command)
    words[executable_index] = str(Path(executable).parent.resolve() / Path(executable).name)
    usage = _output_of([*words, "--help"])
    flags = frozenset(re.findall(r"(?<![\w-])--?([a-z][\w-]+)", usage))
    config_in_command = _value_of(words, "config")
    document = None
    if config_in_command is not None:
        if config is not None:
            say(
                f"warning: {name} uses {config_in_command} instead of {config}; they are not merged"
            )
        document = _read_config(Path(config_in_command))
        # A KubeSchedulerConfiguration is replaced by the copy from `config_text`. A file in the
        # scheduler's own format stays on the command line.
        if document is not None:
            words = _without(words, "config")
    elif config is not None:
        document = _read_config(config)
        if document is None or "config" not in flags:
            raise BenchError(
                f"{name} cannot take {config} as a KubeSchedulerConfiguration with --config: name "
                "the file in its command instead"
            )
    version = _output_of([*words, "--version"]) if "version" in flags else ""
    release = re.search(r"^Kubernetes v1\.(\d+)", version, re.MULTILINE)
    return ExternalScheduler(
        name=name,
        words=tuple(words),
        scheduler_name=scheduler_name or _scheduler_name(words, usage, document),
        known_flags=flags,
        minor=int(release[1]) if release else None,
        config=document,
        manifests=tuple(manifests),
    )


def environment_for(kubeconfig: str) -> Mapping[str, str]:
    """Return this process's environment, in which clients find no cluster but the given one."""
    # With KUBERNETES_SERVICE_HOST, clients would connect to the cluster in which kactors runs.
    kept = {name: text for name, text in os.environ.items() if not name.startswith("KUBERNETES_")}
    return {**kept, "KUBECONFIG": kubeconfig}


def _output_of(words: Sequence[str]) -> str:
    """Return what a command with ``--help`` or ``--version`` prints."""
    with TemporaryDirectory(prefix="kactors-") as folder:
        # A program that ignores --help must not reach any cluster. With a missing or empty
        # kubeconfig, clients would try their default server; a malformed one stops them.
        kubeconfig = Path(folder, "kubeconfig")
        kubeconfig.write_text("[no cluster", encoding="utf-8")
        try:
            return subprocess.run(  # noqa: S603 - the user's own program
                words,
                env={**environment_for(str(kubeconfig)), "HOME": folder},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                timeout=_HELP_SECONDS,
                check=False,
            ).stdout.decode(errors="replace")
        except subprocess.TimeoutExpired:
            return ""
        except OSError as problem:
            raise BenchError(f"--scheduler: cannot run {words[0]}: {problem.strerror}") from None


def _read_config(file: Path) -> Object | None:
    """Return a KubeSchedulerConfiguration; None if the file is something else."""
    if not file.is_file():
        raise BenchError(f"--scheduler: there is no configuration file {file}: correct the path")
    if (value := find_scheduler_config(file)) is None:
        return None
    profiles = value.get("profiles") or []
    if not isinstance(profiles, list) or not all(
        isinstance(part, dict) for part in (value.get("clientConnection") or {}, *profiles)
    ):
        raise BrokenConfig(file, 1, "clientConnection and each of the profiles must be mappings")
    return value


def _scheduler_name(words: Sequence[str], usage: str, config: Object | None) -> str:
    """Return the ``spec.schedulerName`` that a scheduler answers to; ``usage`` is its help text."""
    if config is not None:
        names = [
            profile.get("schedulerName") or DEFAULT_NAME for profile in config.get("profiles") or ()
        ]
        if not names or DEFAULT_NAME in names:
            return DEFAULT_NAME
        return str(names[0])
    # Volcano's help has the line "--scheduler-name stringArray ... (default [volcano])".
    default = re.search(r"--scheduler-name\b.*\(default \W*([\w.-]+)", usage)
    default_name = default[1] if default else DEFAULT_NAME
    return _value_of(words, "scheduler-name") or default_name


def _value_of(words: Sequence[str], flag: str) -> str | None:
    """Return a flag's last value, written with ``=`` or as the next word; None if it is absent."""
    following_word = ""
    for word in reversed(words):
        name, equals, value = word.partition("=")
        if name in {f"--{flag}", f"-{flag}"}:  # Go's flag package also accepts a single dash
            return value if equals else following_word
        following_word = word
    return None


def _without(words: Sequence[str], flag: str) -> list[str]:
    """Return a command line without a flag and its value, in either of the forms of `_value_of`."""
    spellings = {f"--{flag}", f"-{flag}"}
    kept = []
    previous_word = ""
    for word in words:
        is_flag = word.partition("=")[0] in spellings
        is_value = previous_word in spellings
        if not (is_flag or is_value):
            kept.append(word)
        previous_word = word
    return kept
