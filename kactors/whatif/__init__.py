"""Answers questions about a dump of a real cluster, such as what happens if a node is lost.

Example:
    prod = load("prod.yaml")  # kubectl get nodes,pods,deployments,pdb -A -o yaml > prod.yaml
    print(prod.add("new.yaml"))
    print(prod.explain("shop/web-7"))
"""

from kactors.api.dumps.errors import BadDump as BadDump
from kactors.api.dumps.errors import UnknownObject as UnknownObject
from kactors.api.dumps.errors import WhatIfError as WhatIfError
from kactors.interpreter.exports import declare_exports
from kactors.whatif.cluster import DumpedCluster as DumpedCluster
from kactors.whatif.cluster import load as load
from kactors.whatif.table import Table as Table
lazy from kactors.api.dumps.dump import Dump as Dump

declare_exports(globals())
