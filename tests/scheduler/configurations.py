"""Draws configurations of the scheduler, of which about half are invalid."""

from kactors.runtime.random import Random
from kactors.scheduler.config import DEFAULT_PLUGINS
from kactors.scheduler.framework.framework import EXTENSION_POINTS
from tests.scheduler.test_config import VERSION

NAMES = [choice.name for choice in DEFAULT_PLUGINS if choice.name != "NodeDeclaredFeatures"]
REMOVED = ["AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits", "SelectorSpread"]
GPU = "example.com/gpu"


class Configurations(Random):
    """A seeded generator; ``defaults`` has the default plugins of each extension point."""

    def __init__(self, seed, defaults):
        super().__init__(seed)
        self.defaults = {**defaults, "multiPoint": NAMES}

    def one(self, usual, odd):
        return self.choice(odd if self.random() < 0.07 else usual)

    def some(self, share, **fields):
        return {name: value for name, value in fields.items() if self.random() < share}

    def few(self, usual, odd, most=3):
        chosen = self.sample(usual, self.randint(0, min(most, len(usual))))
        return chosen + self.one([[]], [chosen[:1], [self.choice(odd)]])

    def configuration(self):
        profiles = [self.profile(name) for name in "abc"[: self.choice([1, 1, 1, 2, 3])]]
        managed = {"name": self.one([GPU], ["cpu", "a b"]), "ignoredByScheduler": True}
        election = self.some(
            0.5,
            leaderElect=self.choice([True, False]),
            leaseDuration=self.one(["20s", "0s"], ["10s", "-1s"]),
            renewDeadline=self.one(["12s"], ["1m"]),
            resourceLock=self.one(["leases"], ["endpoints"]),
        )
        others = self.some(
            0.2,
            percentageOfNodesToScore=self.one([0, 30, 100], [101]),
            podInitialBackoffSeconds=self.one([1, 5], [0, 11]),
            clientConnection={"burst": self.one([0, 9], [-1])},
            leaderElection=election,
            extenders=[{"urlPrefix": "http://127.0.0.1:1", "managedResources": [managed]}],
        )
        return {**VERSION, **others, "profiles": profiles}

    def profile(self, name):
        likely = [*EXTENSION_POINTS, *3 * ["multiPoint", "score", "filter"]]
        arguments = self.arguments()
        return {
            "schedulerName": self.one([name], [None, None, "", "a"]),
            "plugins": {point: self.point(point) for point in self.choices(likely, k=3)},
            "pluginConfig": [
                {"name": plugin, "args": arguments.get(plugin, {"a": 1}) | self.header(plugin)}
                for plugin in self.few([*arguments], ["NodePorts", "Unknown", *REMOVED])
            ],
        }

    def header(self, plugin):
        version = self.one([VERSION["apiVersion"]], ["kubescheduler.config.k8s.io/v1beta3"])
        return self.some(0.2, apiVersion=version, kind=self.one([f"{plugin}Args"], [plugin]))

    def point(self, point):
        usual = self.defaults[point]
        # DynamicResources scores only from 1.35 on.
        odd = [name for name in (*NAMES, "*", "Unknown") if name != "DynamicResources"]
        enabled = self.few(usual, odd)
        disabled = self.choice([[], ["*"], enabled[:1], self.few(usual, odd)])
        if point == "multiPoint" and disabled == ["*"]:
            enabled = [*dict.fromkeys([*enabled, "PrioritySort", "DefaultBinder"])]
        return {
            "enabled": [
                {"name": name, **self.some(0.6, weight=self.one([0, 1, 7, 500], [-2]))}
                for name in enabled
            ],
            "disabled": [{"name": name} for name in disabled],
        }

    def resources(self, weights, odd):
        return [
            {"name": name, **self.some(0.7, weight=self.one(weights, odd))}
            for name in self.few(["cpu", "memory", GPU], ["a b"])
        ]

    def arguments(self):
        one, some = self.one, self.some
        shape = [
            {"utilization": at, "score": one([0, 3, 10], [11])}
            for at in one([[0, 100], [10, 50, 90], [40]], [[], [50, 50], [101]])
        ]
        scoring = {
            "type": one(["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"], [None]),
            **some(0.7, resources=self.resources([0, 1, 100], [101, -1])),
        }
        if (scoring["type"] == "RequestedToCapacityRatio") == one([True], [False]):
            scoring["requestedToCapacityRatio"] = {"shape": shape}
        constraints = [
            {
                "maxSkew": one([1, 3], [0]),
                "topologyKey": key,
                "whenUnsatisfiable": one(["DoNotSchedule", "ScheduleAnyway"], ["Never"]),
            }
            for key in self.few(["zone", "rack"], ["", "a b"])
        ]
        expression = {
            "key": one(["zone"], ["a b"]),
            "operator": one(["In", "NotIn"], ["Is", "Exists", "Gt"]),
            "values": one([["a"], ["a", "b"]], [[]]),
        }
        term = one([{"matchExpressions": [expression]}], [{}])
        affinity = some(
            0.6,
            requiredDuringSchedulingIgnoredDuringExecution={
                "nodeSelectorTerms": one([[term]], [[]])
            },
            preferredDuringSchedulingIgnoredDuringExecution=[
                {"weight": one([1, 50], [0, 200]), "preference": term}
            ],
        )
        return {
            "DefaultPreemption": some(
                0.6,
                minCandidateNodesPercentage=one([0, 50, 100], [101]),
                minCandidateNodesAbsolute=one([0, 5, 500], [-1]),
            ),
            "DynamicResources": some(0.6, filterTimeout=one(["0s", "1m"], ["-1s"])),
            "InterPodAffinity": some(
                0.6,
                hardPodAffinityWeight=one([0, 5], [101]),
                ignorePreferredTermsOfExistingPods=True,
            ),
            "NodeAffinity": {"addedAffinity": one([affinity], [{"nodeAffinity": affinity}])},
            "NodeResourcesBalancedAllocation": {"resources": self.resources([0, 1], [2])},
            "NodeResourcesFit": some(
                0.7,
                scoringStrategy=scoring,
                ignoredResources=self.few(["example.com/fpga"], ["a b"]),
                ignoredResourceGroups=self.few(["example.org"], [GPU]),
            ),
            "PodTopologySpread": {
                "defaultingType": one(["List"], ["System", None]),
                "defaultConstraints": constraints,
            },
            "VolumeBinding": some(0.6, bindTimeoutSeconds=one([0, 30], [-1])),
        }
