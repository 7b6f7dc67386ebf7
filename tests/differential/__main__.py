"""Compare the programs of one generator for a range of seeds, and exit with 1 if they differ."""

import argparse
import sys

from tests.differential.harness import Comparison, generator_names, load

parser = argparse.ArgumentParser("python -m tests.differential", description=__doc__)
parser.add_argument("generator", choices=generator_names())
parser.add_argument("first", type=int, help="the first seed")
parser.add_argument("end", type=int, help="the seed after the last one")
parser.add_argument("--no-shrink", action="store_true", help="show the examples as they were drawn")
options = parser.parse_args()
seeds = range(options.first, options.end)
comparison = Comparison(load(options.generator), seeds, shrinks=not options.no_shrink)
print(comparison)  # noqa: T201 - this is a command
sys.exit(not comparison.passed)
