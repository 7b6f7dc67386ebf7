"""Random, BestFit and FGD, as described by Weng et al., "Beware of Fragmentation", ATC 2023."""

from collections import Counter

import numpy as np
from kactors.bench import GPU_MILLI, GpuScorePlugin


class Random(GpuScorePlugin):
    """Gives all nodes the score 0, so that ties decide; the fraction chooses a random GPU."""

    name = "Random"

    def prepare(self, _pods, seed):
        """Take the seed of the round."""
        self.generator = np.random.default_rng(abs(seed))

    def score_gpus(self, _pod, nodes, _before, _after):
        """Return random scores below 1."""
        return self.generator.random(len(nodes))


class BestFit(GpuScorePlugin):
    """Prefers the node with the least left, in shares of the paper's largest node."""

    name = "BestFit"

    def score_gpus(self, pod, nodes, _before, after):
        """Weigh CPU and GPUs equally."""
        cpu = nodes.free("cpu") - pod.needs.requests.cpu_milli
        return np.clip(100 - 50 * (cpu / 128_000 + after.sum(axis=1) / 8_000), 0, 100)


class FGD(GpuScorePlugin):
    """Fragmentation gradient descent: prefers the place where fragmentation grows least."""

    name = "FGD"
    caches_scores = True

    def prepare(self, pods, _seed):
        """Find the typical pods: the most frequent sizes, which cover 95% of all."""
        requests = (pod.needs.requests for pod in pods)
        sizes = Counter((wanted.cpu_milli, wanted.get(GPU_MILLI)) for wanted in requests)
        cpu, gpu, count = np.array([(*size, count) for size, count in sizes.most_common()]).T
        typical = count.cumsum() - count < 0.95 * count.sum()
        self.cpu, self.gpu = cpu[typical], gpu[typical]
        self.popularity = count[typical] / count[typical].sum()

    def fragments(self, cpu, gpus):
        """Return for each node how many free thousandths a typical pod cannot use."""
        too_small = gpus[:, None, :] < np.minimum(self.gpu, 1000)[:, None]
        enough_gpus = (~too_small).sum(axis=2) >= np.ceil(self.gpu / 1000)
        fits = (self.gpu > 0) & enough_gpus & (self.cpu <= cpu[:, None])
        slivers = (too_small * gpus[:, None, :]).sum(axis=2)
        return np.where(fits, slivers, gpus.sum(axis=1)[:, None]) @ self.popularity

    def score_gpus(self, pod, nodes, before, after):
        """Map the gain to a score with the logistic function."""
        cpu = nodes.free("cpu")
        left = cpu - pod.needs.requests.cpu_milli
        gain = self.fragments(cpu, before) - self.fragments(left, after)
        return np.floor(100 / (1 + np.exp(-gain / 1000)))
