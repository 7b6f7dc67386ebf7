"""The container runtime of simulated nodes whose containers can be real programs.

A container whose image is on this machine is a process in virtual time, with files and namespaces
of its own, in the network of its pod. All others stay functions of time, also in the same pod.

In the order of reading: `runtime` (what the kubelet calls), `launch` (command, variables and
user), `root`, `volumes` and `container_files` (files), `container` (processes), `probes`, `log`,
`access` (kubectl's commands), `limits` (warnings of what is not simulated), and
`stand_ins` (Python classes that answer instead of a program).
"""

from kactors.node.runtime.programs.runtime import programs as programs
