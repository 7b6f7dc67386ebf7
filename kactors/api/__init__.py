"""The Kubernetes API without a server: kinds, their rules, and the messages.

All functions are pure: they use no I/O, no clock and no randomness. Objects are dicts as in JSON,
and must not be changed: copy them instead.

Start with `registry`, which has an entry for each kind (defined in `kinds`) with its `strategy`.
`rest` applies these rules to a write. The other modules:

* `objects`, `meta`, `times`, `codec`, `schema`: the parts of objects, and their encoding;
* `defaults`, `validation`, `names`, `field_errors`: the rules that kinds share;
* `labels`, `fields`, `placement`, `quantity`, `pods`, `service_addresses`, `volume_binding`:
  calculations of controllers, schedulers and kubelets;
* `patch`: the three kinds of patches;
* `costs`, `timing`: the work of a real control plane, and the times of starting and stopping;
* `requests`, `errors`: requests, responses, and the errors in them.
"""
