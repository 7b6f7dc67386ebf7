module store

go 1.27

require (
	front v0.0.0
	github.com/lni/dragonboat/v3 v3.3.8
)

replace front => ../front
