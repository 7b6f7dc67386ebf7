module store

go 1.27

require (
	front v0.0.0
	github.com/hashicorp/raft v1.8.0
	// Later releases would force a recent release of raft.
	github.com/hashicorp/raft-boltdb/v2 v2.2.2
)

replace front => ../front
