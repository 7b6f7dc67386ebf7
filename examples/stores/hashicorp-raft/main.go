// A key-value server on hashicorp/raft, with its TCP transport and its log in BoltDB.
package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"front"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

type machine struct{ front.Values }

func (m *machine) Apply(entry *raft.Log) any           { m.Set(entry.Data); return nil }
func (m *machine) Snapshot() (raft.FSMSnapshot, error) { return snapshot(m.Save()), nil }

func (m *machine) Restore(source io.ReadCloser) error {
	data, err := io.ReadAll(source)
	if err != nil {
		return err
	}
	return m.Load(data)
}

type snapshot []byte

func (snapshot) Release() {}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

type server struct {
	*raft.Raft
	values    *machine
	readyTerm atomic.Value // the term in which all entries of earlier leaders were applied
}

// read does what Consul does: one barrier for each term, and then VerifyLeader for each read.
func (s *server) read(key string) (string, error) {
	term := s.Stats()["term"]
	if s.readyTerm.Load() != term {
		if err := s.Barrier(front.Timeout).Error(); err != nil {
			return "", err
		}
		s.readyTerm.Store(term)
	}
	if err := s.VerifyLeader().Error(); err != nil {
		return "", err
	}
	if s.Stats()["term"] != term {
		return "", raft.ErrNotLeader
	}
	return s.values.Get(key), nil
}

func (s *server) handle(verb, rest string) (value string, err error) {
	id, address := raft.ServerID(rest), raft.ServerAddress(rest+":7000")
	switch verb {
	case "read":
		value, err = s.read(rest)
	case "write":
		err = s.Apply([]byte(rest), front.Timeout).Error()
	case "read_local":
		value = s.values.Get(rest)
	case "is_leader":
		value = fmt.Sprint(s.State() == raft.Leader)
	case "snapshot":
		err = s.Snapshot().Error()
	case "transfer":
		err = s.LeadershipTransferToServer(id, address).Error()
	case "add_voter":
		err = s.AddVoter(id, address, 0, front.Timeout).Error()
	case "add_learner":
		if err = s.AddNonvoter(id, address, 0, front.Timeout).Error(); err == nil {
			err = s.DemoteVoter(id, 0, front.Timeout).Error()
		}
	case "remove":
		err = s.RemoveServer(id, 0, front.Timeout).Error()
	}
	if err == raft.ErrNotLeader || err == raft.ErrLeadershipTransferInProgress {
		err = front.Refuse(err)
	}
	return value, err
}

func main() {
	name, first := front.Arguments()
	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel = raft.ServerID(name), "INFO"
	config.CommitTimeout = 200 * time.Millisecond
	config.TrailingLogs = 2         // so that members that lag need a snapshot
	config.ShutdownOnRemove = false // so that a member can be added again
	address := front.Must(net.ResolveTCPAddr("tcp", name+":7000"))
	transport := front.Must(raft.NewTCPTransport(":7000", address, 3, front.Timeout, os.Stderr))
	snapshots := front.Must(raft.NewFileSnapshotStore(front.Dir, 2, os.Stderr))
	logs := front.Must(boltdb.NewBoltStore(front.Dir + "/raft.db"))
	if slices.Contains(first, name) && !front.Must(raft.HasExistingState(logs, logs, snapshots)) {
		var group raft.Configuration
		for _, member := range first {
			group.Servers = append(group.Servers,
				raft.Server{ID: raft.ServerID(member), Address: raft.ServerAddress(member + ":7000")})
		}
		front.Check(raft.BootstrapCluster(config, logs, logs, snapshots, transport, group))
	}
	values := &machine{}
	node := front.Must(raft.NewRaft(config, values, logs, logs, snapshots, transport))
	front.Serve((&server{Raft: node, values: values}).handle)
}
