"""The commands that start a live member of etcd and work with it."""
