"""Link faults between machines, as nftables rules in the network that connects them.

All packets between two hosts, including those of their pods, pass one bridge, whose ports have the
hosts' names. TCP repeats lost packets, so after a cut has ended, messages arrive late. Packets are
not delayed, repeated or reordered: that would require ``tc netem``.

Source: nft(8); Chaos Mesh's network faults use ``tc netem`` for the same.
"""

import json
import subprocess
from collections.abc import Callable, Collection
from typing import Any, Final
from zlib import crc32

import attrs

from kactors.transport.link import ANY, Hosts, LinkRule

_TABLE: Final = "bridge kactors-faults"
_PARTS: Final = 10_000


def has_live_form(rule: LinkRule) -> bool:
    """Return whether a link rule can be expressed in nftables."""
    return rule.latency is None and not rule.duplicate and not rule.reorder


@attrs.frozen
class _Setting:
    owner: str
    sources: tuple[str, ...]
    targets: tuple[str, ...]
    rule: LinkRule


class SwitchRules:
    """The link rules between the machines of a cluster; see `kactors.transport.link.LinkRules`.

    Args:
        pid: returns the process whose network namespace contains the bridge.
    """

    def __init__(self, pid: Callable[[], int]) -> None:
        self._pid = pid
        self._settings: list[_Setting] = []
        self._spared: tuple[str, ...] = ()
        self._felt: dict[str, int] = {}
        self._counted: tuple[str, ...] = ()  # owners of the rules that are in force

    def set(self, owner: str, source: Hosts, target: Hosts, rule: LinkRule) -> None:
        """Add a rule."""
        assert has_live_form(rule), f"{rule} is not supported in a live cluster"
        self._settings.append(_Setting(owner, _host_names(source), _host_names(target), rule))
        self._write()

    def clear(self, owner: str) -> None:
        """Remove all rules of an owner."""
        self._settings = [setting for setting in self._settings if setting.owner != owner]
        self._write()

    def clear_all(self) -> None:
        """Remove all rules."""
        self._settings.clear()
        self._write()

    def spare(self, hosts: Collection[str]) -> None:
        """Exempt packets between these hosts from all rules."""
        self._spared = tuple(sorted(hosts))
        self._write()

    def felt(self, owner: str) -> int:
        """Return the number of packets affected by the rules of an owner."""
        now = self._read().get(_counter_name(owner), 0) if owner in self._counted else 0
        return self._felt.get(owner, 0) + now

    def text(self) -> str:
        """Return all rules in the syntax of nft."""
        lines = [f"add table {_TABLE}", f"delete table {_TABLE}"]
        if not self._settings:
            return "\n".join(lines) + "\n"
        lines.append(f"add table {_TABLE}")
        owners = dict.fromkeys(setting.owner for setting in self._settings)
        lines += [f"add counter {_TABLE} {_counter_name(owner)}" for owner in owners]
        hook = "type filter hook forward priority filter;"
        lines.append(f"add chain {_TABLE} forward {{ {hook} }}")
        if self._spared:
            spared = _interface_match("iifname", self._spared) + _interface_match(
                "oifname", self._spared
            )
            lines.append(f"add rule {_TABLE} forward {spared}accept")
        for setting in self._settings:
            match = _interface_match("iifname", setting.sources) + _interface_match(
                "oifname", setting.targets
            )
            counter = f"counter name {_counter_name(setting.owner)}"
            lines.append(
                f"add rule {_TABLE} forward {match}{_condition(setting.rule)}{counter} drop"
            )
        return "\n".join(lines) + "\n"

    def _run_nft(self, *arguments: str, script: str = "") -> str:
        command = ["nsenter", f"--target={self._pid()}", "--net", "--", "nft", *arguments]
        done = subprocess.run(  # noqa: S603 - its own arguments
            command, input=script, capture_output=True, text=True, check=False
        )
        assert not (script and done.returncode), done.stderr
        return done.stdout

    def _write(self) -> None:
        """Apply all rules; this resets their counters, whose values are saved before."""
        counts = self._read() if self._counted else {}
        for owner in self._counted:
            self._felt[owner] = self._felt.get(owner, 0) + counts.get(_counter_name(owner), 0)
        self._run_nft("-f", "-", script=self.text())
        self._counted = tuple(dict.fromkeys(setting.owner for setting in self._settings))

    def _read(self) -> dict[str, int]:
        """Return the value of each counter."""
        text = self._run_nft("-j", "list", "counters")
        items: list[dict[str, Any]] = json.loads(text)["nftables"] if text else []
        counters = (item["counter"] for item in items if "counter" in item)
        return {counter["name"]: counter["packets"] for counter in counters}


def _host_names(hosts: Hosts) -> tuple[str, ...]:
    if hosts == ANY:
        return ()
    return (hosts,) if isinstance(hosts, str) else tuple(sorted(hosts))


def _interface_match(word: str, hosts: tuple[str, ...]) -> str:
    names = ", ".join(f'"{host}"' for host in hosts)
    return f"{word} {{ {names} }} " if hosts else ""


def _counter_name(owner: str) -> str:
    return f"f{crc32(owner.encode()):08x}"


def _condition(rule: LinkRule) -> str:
    """Return the nftables condition for the packets that a rule drops."""
    if rule.cut or rule.clog or rule.loss >= 1:
        return ""
    if rule.throughput is not None:
        return f"limit rate over {max(1, round(rule.throughput))} bytes/second "
    return f"numgen random mod {_PARTS} < {min(_PARTS - 1, round(rule.loss * _PARTS))} "
