"""Imports in advance what a single run imports only when it needs it.

That is necessary before a process forks, or each copy would import the modules again; before
users' code runs, whose clocks, files and search path an import must not meet; and where real time
counts. See ADR 16.
"""

import re
import sys
from collections.abc import Iterable
from contextlib import suppress
from importlib import import_module
from typing import Final

#: Not only this environment's: a `.pth` file may add others.
_INSTALLED: Final = re.compile(r"[/\\](site|dist)-packages[/\\]")
#: For a module, those that it and its parts import on demand.
_ON_DEMAND: Final = {
    "scenario": """
        scenario.campaigns.branches scenario.campaigns.futures scenario.load.clients
        scenario.oracles.busy_loops scenario.report.page scenario.storms.fault_patterns
        scenario.storms.member_faults scenario.storms.outages scenario.storms.selection
        scenario.charts.rendering api.manifest_folders cluster.http_front
    """,
    "cluster.plan": """
        cluster.cloud cluster.fast_etcd.member images.loading images.writing
    """,
    "apiserver.server": """
        api.custom.definition api.custom.definition_status apiserver.admission.authorizer
        apiserver.audit.outputs apiserver.audit.webhook apiserver.converter
        apiserver.flow_control.defaults apiserver.flow_control.priority_level
        apiserver.handlers.apply apiserver.handlers.versions
    """,
    "scheduler.core": """
        scheduler.composite_cycle scheduler.devices.allocator scheduler.plugins.gang_scheduling
        scheduler.vector.algorithm
    """,
    "node.kubelet": """
        node.pod_certificates node.runtime.shell node.runtime.web_commands transport.http.server
    """,
    "api.kinds": """
        api.cron_schedule api.custom.rules api.custom.validation
        api.kinds.admission_registration api.kinds.batch api.kinds.extensions
        api.kinds.flow_control api.kinds.networking api.kinds.resource_claims
        api.kinds.runtime_class api.kinds.storage_migration
    """,
    "actors": "actors.world",
    "checking": "checking.history checking.linearizability",
    "entities": "replication.replica",
    "faults": "faults.text",
    "testing.sweeps": "faults.injector",
}


def modules_on_demand() -> list[str]:
    """Return what the loaded parts of kactors import on demand, whether it is loaded or not."""
    rows = (names for user, names in _ON_DEMAND.items() if f"kactors.{user}" in sys.modules)
    libraries = ["jwt"] if "kactors.apiserver.server" in sys.modules else []
    return [f"kactors.{name}" for names in rows for name in names.split()] + libraries


def preload() -> None:
    """Import all that the loaded parts of kactors may need later."""
    while missing := [name for name in modules_on_demand() if name not in sys.modules]:
        for name in missing:
            import_module(name)


def installed_modules(before: Iterable[str]) -> tuple[str, ...]:
    """Return the modules of installed packages that were imported since."""
    known = dict.fromkeys(before)
    return tuple(
        name
        for name, module in list(sys.modules.items())
        if name not in known
        and (
            name.startswith("kactors.")
            or name.partition(".")[0] in sys.stdlib_module_names
            or _INSTALLED.search(getattr(module, "__file__", None) or "") is not None
        )
        and getattr(module, "__spec__", None) is not None
    )


def import_all(names: Iterable[str]) -> None:
    """Import modules that a run has needed, but not the user's own, to save later runs time."""
    for name in names:
        with suppress(Exception):
            import_module(name)
