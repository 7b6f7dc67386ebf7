// A key-value server on Dragonboat, with its own transport and its log in Pebble.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"front"

	"github.com/lni/dragonboat/v3"
	"github.com/lni/dragonboat/v3/config"
	"github.com/lni/dragonboat/v3/statemachine"
)

const group = 1

type machine struct{ front.Values }

func (m *machine) Close() error                { return nil }
func (m *machine) Lookup(key any) (any, error) { return m.Get(key.(string)), nil }

func (m *machine) Update(command []byte) (statemachine.Result, error) {
	m.Set(command)
	return statemachine.Result{}, nil
}

func (m *machine) SaveSnapshot(sink io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	_, err := sink.Write(m.Save())
	return err
}

func (m *machine) RecoverFromSnapshot(source io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	data, err := io.ReadAll(source)
	if err != nil {
		return err
	}
	return m.Load(data)
}

func main() {
	name, first := front.Arguments()
	// The defaults are made for thousands of groups.
	expert := config.ExpertConfig{
		LogDB:  config.GetTinyMemLogDBConfig(),
		Engine: config.EngineConfig{ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 1, CloseShards: 1},
	}
	expert.LogDB.Shards = 1
	host := front.Must(dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: front.Dir, RTTMillisecond: 100, RaftAddress: name + ":7000", Expert: expert,
	}))
	joins, members := !slices.Contains(first, name), map[uint64]string{}
	for _, member := range first {
		if !joins {
			members[front.ID(member)] = member + ":7000"
		}
	}
	values := &machine{}
	create := func(uint64, uint64) statemachine.IStateMachine { return values }
	front.Check(host.StartCluster(members, joins, create, config.Config{
		ClusterID: group, NodeID: front.ID(name),
		ElectionRTT: 10, HeartbeatRTT: 2, CheckQuorum: true, CompactionOverhead: 2,
	}))

	front.Serve(func(verb, rest string) (value string, err error) {
		limit, cancel := context.WithTimeout(context.Background(), front.Timeout)
		defer cancel()
		switch verb {
		case "read":
			var answer any
			answer, err = host.SyncRead(limit, group, rest)
			value, _ = answer.(string)
		case "write":
			_, err = host.SyncPropose(limit, host.GetNoOPSession(group), []byte(rest))
		case "read_local":
			value = values.Get(rest)
		case "is_leader":
			leader, _, _ := host.GetLeaderID(group)
			value = fmt.Sprint(leader == front.ID(name))
		case "snapshot":
			_, err = host.SyncRequestSnapshot(limit, group, dragonboat.SnapshotOption{})
		case "transfer":
			err = host.RequestLeaderTransfer(group, front.ID(rest))
		case "add_voter":
			err = host.SyncRequestAddNode(limit, group, front.ID(rest), rest+":7000", 0)
		case "remove":
			err = host.SyncRequestDeleteNode(limit, group, front.ID(rest), 0)
		}
		if errors.Is(err, dragonboat.ErrClusterNotReady) || errors.Is(err, dragonboat.ErrClusterNotFound) {
			err = front.Refuse(err)
		}
		return value, err
	})
}
