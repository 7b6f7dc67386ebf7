"""The engine of bug hunts: runs many schedules of a subject, and shrinks failing ones.

Theory of operation
===================

A *subject* is something to test: an implementation of Raft, the store, a program. It generates
*schedules* from a seed: values that contain the settings, the faults and a seed for everything
else, so that two runs of a schedule are equal. The rest is the same for every subject:

* schedule ``n`` of seed ``s`` is always the same, so a hunt can be split, repeated and resumed;
* a schedule repeats its run: it can be printed, stored, pasted into a test and run again;
* a schedule that fails is shrunk by removing parts, as long as it fails in the same way.

To test something new, inherit from `Subject`.

`subject` has the interface, `workers` the processes that share the runs, `campaign` what is known
of many runs, `junit` its form for CI, and `journal` the file from which an interrupted hunt
goes on if its `inputs` are unchanged. `runner` keeps a search within its `limits`, `subject_hunt`
is the hunt for one subject, and `replay_file` saves its failure. `overruns` applies the limits to
work outside of the workers. `delta_debugging` shrinks any sequence. Nothing here depends
on Kubernetes.
"""

from kactors.search.subject import Hunt as Hunt
from kactors.search.subject import Parts as Parts
from kactors.search.subject import Simpler as Simpler
from kactors.search.subject import Subject as Subject
from kactors.search.subject import SubjectOutcome as SubjectOutcome
from kactors.search.subject import explore as explore
from kactors.search.subject import items_of as items_of
from kactors.search.subject import milder as milder
from kactors.search.subject import plainer as plainer
from kactors.search.subject import shrink_schedule as shrink_schedule
