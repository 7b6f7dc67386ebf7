"""kubectl's commands for objects.

`manifests` reads files, `apply` creates, updates and deletes objects, and `output` prints them.
`get` and `changes` are the commands that use these.
"""
