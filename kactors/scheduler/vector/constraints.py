"""The constraints of a pod that depend on other pods, for many nodes at once.

Preemption needs the result without some pods, and nominated pods require the result with some more.
Both change the counts and sums of rows. Each part of the result is a table by kind of pods, see
`PodKinds`.
"""

from collections.abc import Iterator, Sequence
from functools import partial

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.api.labels import LabelSelector
from kactors.scheduler.plugins.node_resources import NodeResourcesFit
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.affinity import AffinityPlan, namespaces_of
from kactors.scheduler.vector.columns import Columns, Floats
from kactors.scheduler.vector.occupants import More, PodKinds, Table
from kactors.scheduler.vector.profile import VectorProfile
from kactors.scheduler.vector.spread import SpreadCounts
from kactors.scheduler.vector.topology import DomainCounts

Rows = NDArray[np.intp]
Mask = NDArray[np.bool_]


@attrs.frozen(eq=False)
class Amount:
    """The requested amount of one resource.

    Attributes:
        free: the free amount in each row beside the pod; infinite where it is irrelevant.
        table: the amounts that pods use.
    """

    free: Floats
    table: Table


@attrs.frozen(eq=False)
class Apart:
    """A required anti-affinity: pods that must not be in the same domain.

    Attributes:
        table: the matching pods.
    """

    domains: DomainCounts
    table: Table


@attrs.frozen(eq=False)
class Near:
    """A required affinity: one of these pods must be in the same domain, for each topology key.

    Attributes:
        table: the matching pods.
        is_first_of_its_kind: whether the pod itself is one of them.
    """

    domains: Sequence[DomainCounts]
    table: Table
    is_first_of_its_kind: bool


@attrs.frozen(eq=False)
class Even:
    """A hard topology spread constraint.

    Attributes:
        table: the matching pods.
        own: 1 if the pod itself is one of them.
    """

    domains: DomainCounts
    table: Table
    own: int
    max_skew: int
    min_domains: int

    def allows(self, counts: NDArray[np.int64], elsewhere: NDArray[np.int64]) -> Mask:
        """Return the rows that the constraint allows if their domains had these counts."""
        least: NDArray[np.int64] | int = 0
        if self.domains.real_count >= self.min_domains:
            least = np.minimum(counts, elsewhere)
        allowed: Mask = counts + self.own - least <= self.max_skew
        return allowed


class Constraints:
    """All constraints of one pod that depend on other pods.

    Attributes:
        amounts: resources, and how many pods a node takes.
        ports: pods with one of its host ports; None without any.
        apart, near, even: pods in the same domain.
    """

    def __init__(
        self,
        pod: PodInfo,
        profile: VectorProfile,
        columns: Columns,
        kinds: PodKinds,
        spread: SpreadCounts | None,
        around: AffinityPlan | None,
    ) -> None:
        needs, self.kinds = pod.needs, kinds
        columns.refresh()
        self.amounts = [*_resource_constraints(pod, profile.fit_filter, columns, kinds)]
        has_ports = profile.ports_filter is not None and needs.host_ports
        self.ports = kinds.with_ports(needs.host_ports) if has_ports else None
        self.apart: list[Apart] = []
        self.near: Near | None = None
        if around is not None and around.matters():
            means = around.plugin.means
            for domains, term in around.away:
                namespaces = namespaces_of(term)
                table = kinds.matching(namespaces, term.selector, partial(means, term))
                self.apart.append(Apart(domains, table))
            self.apart += [
                Apart(term_key, kinds.with_needs(other)) for term_key, other in around.kept_away
            ]
            if around.terms:
                first = around.terms[0]
                table = kinds.matching(
                    namespaces_of(first),
                    first.selector,
                    lambda other: all(means(term, other) for term in around.terms),
                )
                self.near = Near(around.near, table, around.is_first_of_its_kind)
        self.even = [] if spread is None else [*_spread_constraints(pod, spread, kinds)]

    def rest(self, rows: Rows, more: More) -> list[Floats]:
        """Return each resource's free amount beside the pod; negative if it does not fit.

        Args:
            more: the amounts of what the changed pods take, or leave.
        """
        return [amount.free[rows] - more(amount.table) for amount in self.amounts]

    def others(self, rows: Rows, more: More, taken: NDArray[np.int64] | int = 0) -> Iterator[Mask]:
        """Yield the rows that satisfy each constraint other than resources.

        Args:
            more: the changes of the counts by added or removed pods.
            taken: the number of pods that use one of the requested host ports.
        """
        if self.ports is not None:
            yield taken + more(self.ports) <= np.zeros(len(rows))
        for even in self.even:
            domain, counts = domains_of(even.domains, rows)
            changed = counts + more(even.table) * even.domains.includes(rows)
            # Two facts, since the plugin has a reason for each.
            yield domain > 0
            yield even.allows(changed, even.domains.least_elsewhere(rows))
        if self.near is not None:
            yield self._near_enough(self.near, rows, more(self.near.table))
        for apart in self.apart:
            domain, counts = domains_of(apart.domains, rows)
            yield (domain == 0) | (counts + more(apart.table) <= 0)

    def unsure(self, rows: Rows, more: More) -> Mask:
        """Return the rows where nominated pods have effects that are not covered here.

        They may satisfy the incoming pod's affinity, so that the result depends on whether they
        come, or may exclude it by terms that no pod on a node has.
        """
        if not (self.near or self.apart):
            return np.zeros(len(rows), bool)
        amounts = self.kinds.amounts("pods" if self.near else "anti-affinity")
        mask: Mask = more(amounts) > 0
        return mask

    @staticmethod
    def _near_enough(near: Near, rows: Rows, more: NDArray[np.int64]) -> Mask:
        """Return the rows that satisfy a required affinity."""
        together = np.ones(len(rows), bool)
        anybody = np.zeros(len(rows), bool)
        with_keys = np.ones(len(rows), bool)
        for domains in near.domains:
            domain, counts = domains_of(domains, rows)
            has_key = domain > 0
            together &= has_key & (counts + more > 0)
            with_keys &= has_key
            anybody |= int(domains.counts[1:].sum()) + np.where(has_key, more, 0) > 0
        return together | (with_keys & ~anybody) if near.is_first_of_its_kind else together


def domains_of(domains: DomainCounts, rows: Rows) -> tuple[Rows, NDArray[np.int64]]:
    """Return the domain of each row (0 for none), and the count of that domain."""
    domains.refresh()
    domain = domains.column.domain[rows]
    return domain, domains.counts[domain]


def _resource_constraints(
    pod: PodInfo, fit: NodeResourcesFit | None, columns: Columns, kinds: PodKinds
) -> Iterator[Amount]:
    if fit is None:
        return
    wanted = pod.needs.requests
    yield Amount(columns.pods - columns.used_pods - 1, kinds.amounts("pods"))
    for amount, name, there, used in (
        (wanted.cpu_milli, "cpu", columns.cpu, columns.used_cpu),
        (wanted.memory_bytes, "memory", columns.memory, columns.used_memory),
        (wanted.ephemeral_bytes, "disk", columns.ephemeral, columns.used_ephemeral),
    ):
        if amount:
            yield Amount(there - used - amount, kinds.amounts(name))
    for name, amount in wanted.scalars.items():
        if not fit.ignores(name):
            there, used = columns.scalar(name)
            free = there - used - amount
            if fit.is_device(name):
                free = np.where(there == 0, np.inf, free)
            yield Amount(free, kinds.amounts(name))


def _spread_constraints(pod: PodInfo, spread: SpreadCounts, kinds: PodKinds) -> Iterator[Even]:
    for rule, domains, own in spread.constraints(pod):
        constraint, selector = rule.constraint, rule.selector
        table = kinds.matching((pod.namespace,), selector, partial(_selector_matches, selector))
        yield Even(domains, table, own, constraint.max_skew, constraint.min_domains)


def _selector_matches(selector: LabelSelector, pod: PodInfo) -> bool:
    return selector.matches(pod.labels)
