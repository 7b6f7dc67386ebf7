// A key-value server on etcd-io/raft, which leaves the disk and the network to its user.
package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"front"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

var changes = map[string]pb.ConfChangeType{
	"add_voter":   pb.ConfChangeAddNode,
	"add_learner": pb.ConfChangeAddLearnerNode,
	"remove":      pb.ConfChangeRemoveNode,
}

type server struct {
	sync.Mutex
	node    *raft.RawNode
	storage *raft.MemoryStorage
	values  front.Values
	members *pb.ConfState
	applied uint64
	reads   []raft.ReadState
	waiting map[string]chan struct{} // by the command or by the token of a request
	peers   map[uint64]chan *pb.Message
}

// with calls the node, and then does all work that it has for us.
func (s *server) with(call func() error) error {
	s.Lock()
	defer s.Unlock()
	err := call()
	for s.node.HasReady() {
		ready := s.node.Ready()
		s.persist(ready)
		if !raft.IsEmptySnap(ready.Snapshot) {
			s.restore(ready.Snapshot)
		}
		changed := false
		for _, entry := range ready.CommittedEntries {
			changed = s.apply(entry) || changed
		}
		s.reads = slices.DeleteFunc(append(s.reads, ready.ReadStates...), func(read raft.ReadState) bool {
			if read.Index <= s.applied {
				s.finish(read.RequestCtx)
			}
			return read.Index <= s.applied
		})
		s.node.Advance(ready)
		if changed { // a new member rejects a snapshot that does not name it
			s.snapshot()
		}
		for _, message := range ready.Messages {
			s.send(message)
		}
	}
	return err
}

// apply returns whether the entry has changed the members.
func (s *server) apply(entry *pb.Entry) bool {
	s.applied = entry.GetIndex()
	if entry.GetType() == pb.EntryConfChange {
		change := &pb.ConfChange{}
		front.Check(proto.Unmarshal(entry.Data, change))
		s.members = s.node.ApplyConfChange(change)
		s.finish(change.Context)
		return true
	}
	if len(entry.Data) > 0 {
		s.values.Set(entry.Data)
		s.finish(entry.Data)
	}
	return false
}

func (s *server) finish(token []byte) {
	if done, ok := s.waiting[string(token)]; ok {
		close(done)
		delete(s.waiting, string(token))
	}
}

// await submits a request, and waits until its token is finished.
func (s *server) await(token []byte, submit func() error) error {
	done := make(chan struct{})
	err := s.with(func() error {
		if s.node.BasicStatus().Lead == raft.None {
			return errors.New("no leader")
		}
		s.waiting[string(token)] = done
		return submit()
	})
	if err != nil {
		return front.Refuse(err)
	}
	select {
	case <-done:
		return nil
	case <-time.After(front.Timeout):
		return errors.New("timeout")
	}
}

func (s *server) handle(verb, rest string) (value string, err error) {
	token := []byte(rand.Text())
	switch verb {
	case "read":
		err = s.await(token, func() error { s.node.ReadIndex(token); return nil })
		value = s.values.Get(rest)
	case "write": // each value is written once, so the command is its own token
		err = s.await([]byte(rest), func() error { return s.node.Propose([]byte(rest)) })
	case "read_local":
		value = s.values.Get(rest)
	case "is_leader":
		err = s.with(func() error {
			value = fmt.Sprint(s.node.BasicStatus().RaftState == raft.StateLeader)
			return nil
		})
	case "snapshot":
		err = s.with(s.snapshot)
	case "transfer":
		err = s.with(func() error { s.node.TransferLeader(front.ID(rest)); return nil })
	case "add_voter", "add_learner", "remove":
		change := &pb.ConfChange{Type: changes[verb].Enum(), NodeId: new(front.ID(rest)), Context: token}
		err = s.await(token, func() error { return s.node.ProposeConfChange(change) })
	}
	return value, err
}

func main() {
	name, first := front.Arguments()
	s := &server{waiting: map[string]chan struct{}{}, peers: map[uint64]chan *pb.Message{}}
	s.load(name, first)
	s.node = front.Must(raft.NewRawNode(&raft.Config{
		ID: front.ID(name), Storage: s.storage, Applied: s.applied,
		ElectionTick: 10, HeartbeatTick: 2, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 64,
		CheckQuorum: true, PreVote: true, StepDownOnRemoval: true,
	}))
	go s.receive()
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			s.with(func() error { s.node.Tick(); return nil })
		}
	}()
	front.Serve(s.handle)
}
