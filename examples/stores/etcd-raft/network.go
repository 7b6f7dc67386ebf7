package main

import (
	"bufio"
	"fmt"
	"net"
	"time"

	"front"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"
)

func (s *server) send(message *pb.Message) {
	queue, known := s.peers[message.GetTo()]
	if !known {
		queue = make(chan *pb.Message, 256)
		s.peers[message.GetTo()] = queue
		go s.sendQueued(message.GetTo(), queue)
	}
	select {
	case queue <- message:
	default:
		s.report(message, false)
	}
}

func (s *server) sendQueued(peer uint64, queue chan *pb.Message) {
	var connection net.Conn
	for message := range queue {
		var err error
		if connection == nil {
			connection, err = net.DialTimeout("tcp", fmt.Sprintf("m%d:7000", peer), time.Second)
		}
		if err == nil {
			connection.SetWriteDeadline(time.Now().Add(front.Timeout))
			if _, err = protodelim.MarshalTo(connection, message); err != nil {
				connection.Close()
				connection = nil
			}
		}
		s.with(func() error { s.report(message, err == nil); return nil })
	}
}

func (s *server) report(message *pb.Message, sent bool) {
	status := raft.SnapshotFinish
	if !sent {
		status = raft.SnapshotFailure
		s.node.ReportUnreachable(message.GetTo())
	}
	if message.GetType() == pb.MsgSnap {
		s.node.ReportSnapshot(message.GetTo(), status)
	}
}

func (s *server) receive() {
	listener := front.Must(net.Listen("tcp", ":7000"))
	for {
		go func(connection net.Conn) {
			defer connection.Close()
			for reader := bufio.NewReader(connection); ; {
				message := &pb.Message{}
				if protodelim.UnmarshalFrom(reader, message) != nil {
					return
				}
				s.with(func() error { return s.node.Step(message) })
			}
		}(front.Must(listener.Accept()))
	}
}
