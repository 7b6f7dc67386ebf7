package main

import (
	"encoding/json"
	"errors"
	"math"
	"os"
	"slices"

	"front"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

const file = front.Dir + "/state"

// stored is all durable state. Logs in tests are short, so each change replaces the whole file.
type stored struct {
	HardState *pb.HardState
	Snapshot  *pb.Snapshot
	Entries   []*pb.Entry
}

func (s *server) load(name string, first []string) {
	var state stored
	if data, err := os.ReadFile(file); !errors.Is(err, os.ErrNotExist) {
		front.Check(json.Unmarshal(front.Must(data, err), &state))
	} else if slices.Contains(first, name) {
		one, members := new(uint64(1)), &pb.ConfState{}
		for _, member := range first {
			members.Voters = append(members.Voters, front.ID(member))
		}
		state.HardState = &pb.HardState{Term: one, Commit: one}
		state.Snapshot = &pb.Snapshot{
			Data: s.values.Save(), Metadata: &pb.SnapshotMetadata{Index: one, Term: one, ConfState: members},
		}
	}
	s.storage = raft.NewMemoryStorage()
	s.remember(state)
	if !raft.IsEmptySnap(state.Snapshot) {
		s.restore(state.Snapshot)
	}
}

func (s *server) remember(change stored) {
	if !raft.IsEmptySnap(change.Snapshot) {
		front.Check(s.storage.ApplySnapshot(change.Snapshot))
	}
	if !raft.IsEmptyHardState(change.HardState) {
		front.Check(s.storage.SetHardState(change.HardState))
	}
	front.Check(s.storage.Append(change.Entries))
}

func (s *server) persist(ready raft.Ready) {
	s.remember(stored{ready.HardState, ready.Snapshot, ready.Entries})
	if ready.MustSync || !raft.IsEmptySnap(ready.Snapshot) || !raft.IsEmptyHardState(ready.HardState) {
		s.save()
	}
}

func (s *server) save() {
	state := stored{Snapshot: front.Must(s.storage.Snapshot())}
	state.HardState, _, _ = s.storage.InitialState()
	if first, last := front.Must(s.storage.FirstIndex()), front.Must(s.storage.LastIndex()); first <= last {
		state.Entries = front.Must(s.storage.Entries(first, last+1, math.MaxUint64))
	}
	front.Check(os.WriteFile(file+".new", front.Must(json.Marshal(state)), 0o600))
	syncPath(file + ".new")
	front.Check(os.Rename(file+".new", file))
	syncPath(front.Dir)
}

func syncPath(path string) {
	opened := front.Must(os.Open(path))
	defer opened.Close()
	front.Check(opened.Sync())
}

func (s *server) restore(snapshot *pb.Snapshot) {
	front.Check(s.values.Load(snapshot.Data))
	s.members, s.applied = snapshot.Metadata.ConfState, snapshot.Metadata.GetIndex()
}

func (s *server) snapshot() error {
	if _, err := s.storage.CreateSnapshot(s.applied, s.members, s.values.Save()); err != nil {
		return err
	}
	front.Check(s.storage.Compact(s.applied))
	s.save()
	return nil
}
