// A small key-value store, replicated by Raft over HTTP: server NAME PEER...
package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"os"
	"sort"
	"sync"
	"time"
)

const folder = "/var/lib/store"

type entry struct {
	Term       int
	Key, Value string
}

type message struct {
	Term, Index, IndexTerm, Commit int
	From                           string
	Entries                        []entry
}

type answer struct {
	Term int
	OK   bool
}

type server struct {
	sync.Mutex
	changed *sync.Cond
	name    string
	peers   []string
	saved   struct {
		Term int
		Vote string
		Log  []entry // the first one is empty
	}
	leader  bool
	commit  int
	applied int
	values  map[string]string
	match   map[string]int
	next    map[string]int
	heard   time.Time
}

func (s *server) save() {
	data, _ := json.Marshal(s.saved)
	file, err := os.Create(folder + "/new")
	if err == nil {
		file.Write(data)
		file.Sync()
		file.Close()
		err = os.Rename(folder+"/new", folder+"/state")
	}
	if err != nil {
		panic(err)
	}
	directory, _ := os.Open(folder)
	directory.Sync()
	directory.Close()
}

// follow takes over a newer term.
func (s *server) follow(term int) {
	if term > s.saved.Term {
		s.saved.Term, s.saved.Vote, s.leader = term, "", false
		s.save()
		s.changed.Broadcast()
	}
}

func (s *server) last() int { return len(s.saved.Log) - 1 }

func (s *server) vote(m message) answer {
	s.follow(m.Term)
	last := s.last()
	lastTerm := s.saved.Log[last].Term
	complete := m.IndexTerm > lastTerm || m.IndexTerm == lastTerm && m.Index >= last
	ok := m.Term == s.saved.Term && complete && (s.saved.Vote == "" || s.saved.Vote == m.From)
	if ok {
		s.saved.Vote, s.heard = m.From, time.Now()
		s.save()
	}
	return answer{s.saved.Term, ok}
}

func (s *server) append(m message) answer {
	s.follow(m.Term)
	if m.Term < s.saved.Term {
		return answer{s.saved.Term, false}
	}
	s.heard = time.Now()
	if m.Index > s.last() || s.saved.Log[m.Index].Term != m.IndexTerm {
		return answer{s.saved.Term, false}
	}
	for number, received := range m.Entries {
		place := m.Index + 1 + number
		if place > s.last() || s.saved.Log[place].Term != received.Term {
			s.saved.Log = append(s.saved.Log[:place:place], m.Entries[number:]...)
			s.save()
			break
		}
	}
	if known := m.Index + len(m.Entries); m.Commit > s.commit && known > s.commit {
		s.apply(min(m.Commit, known))
	}
	return answer{s.saved.Term, true}
}

func (s *server) apply(commit int) {
	s.commit = commit
	for s.applied < commit {
		s.applied++
		if committed := s.saved.Log[s.applied]; committed.Key != "" {
			s.values[committed.Key] = committed.Value
		}
	}
	s.changed.Broadcast()
}

// send asks a peer; it is called without the lock.
func send(peer, what string, m message) (found answer, err error) {
	data, _ := json.Marshal(m)
	client := http.Client{Timeout: 300 * time.Millisecond}
	reply, err := client.Post("http://"+peer+":80/"+what, "application/json", bytes.NewReader(data))
	if err == nil {
		defer reply.Body.Close()
		err = json.NewDecoder(reply.Body).Decode(&found)
	}
	return found, err
}

func (s *server) elect() {
	s.saved.Term++
	s.saved.Vote, s.heard = s.name, time.Now()
	s.save()
	votes, term, last := 1, s.saved.Term, s.last()
	m := message{Term: term, From: s.name, Index: last, IndexTerm: s.saved.Log[last].Term}
	for _, peer := range s.peers {
		go func(peer string) {
			found, err := send(peer, "vote", m)
			s.Lock()
			defer s.Unlock()
			if err != nil {
				return
			}
			s.follow(found.Term)
			if found.OK && s.saved.Term == term {
				votes++
				if !s.leader && votes > (len(s.peers)+1)/2 {
					s.lead()
				}
			}
		}(peer)
	}
}

func (s *server) lead() {
	s.leader = true
	s.match, s.next = map[string]int{}, map[string]int{}
	for _, peer := range s.peers {
		s.next[peer] = len(s.saved.Log)
	}
	s.propose(entry{})
}

// propose appends an entry to the log, and returns its place.
func (s *server) propose(proposal entry) int {
	proposal.Term = s.saved.Term
	s.saved.Log = append(s.saved.Log, proposal)
	s.save()
	s.replicate()
	return s.last()
}

func (s *server) replicate() {
	for _, peer := range s.peers {
		before := s.next[peer] - 1
		m := message{Term: s.saved.Term, From: s.name, Commit: s.commit, Index: before,
			IndexTerm: s.saved.Log[before].Term, Entries: s.saved.Log[before+1:]}
		go func(peer string) {
			found, err := send(peer, "append", m)
			s.Lock()
			defer s.Unlock()
			if err != nil {
				return
			}
			s.follow(found.Term)
			if !s.leader || s.saved.Term != m.Term {
				return
			}
			if !found.OK {
				s.next[peer] = max(1, min(s.next[peer], m.Index))
				return
			}
			s.match[peer] = max(s.match[peer], m.Index+len(m.Entries))
			s.next[peer] = s.match[peer] + 1
			places := []int{s.last()}
			for _, peer := range s.peers {
				places = append(places, s.match[peer])
			}
			sort.Ints(places)
			agreed := places[(len(places)-1)/2]
			if agreed > s.commit && s.saved.Log[agreed].Term == s.saved.Term {
				s.apply(agreed)
			}
		}(peer)
	}
}

// agree returns true when a majority has the entry.
func (s *server) agree(proposal entry) bool {
	term, place := s.saved.Term, s.propose(proposal)
	for s.commit < place && s.saved.Term == term {
		s.changed.Wait()
	}
	return s.saved.Term == term
}

func (s *server) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	key := r.URL.Path[len("/keys/"):]
	s.Lock()
	defer s.Unlock()
	if !s.leader {
		http.Error(w, "not the leader", http.StatusMisdirectedRequest)
		return
	}
	proposal := entry{}
	if r.Method == "PUT" {
		proposal = entry{Key: key, Value: string(body)}
	}
	if r.Method == "PUT" && !s.agree(proposal) {
		http.Error(w, "no longer the leader", http.StatusInternalServerError)
		return
	}
	fmt.Fprint(w, s.values[key])
}

func (s *server) handle(what string, function func(message) answer) {
	http.HandleFunc("/"+what, func(w http.ResponseWriter, r *http.Request) {
		var m message
		if json.NewDecoder(r.Body).Decode(&m) == nil {
			s.Lock()
			defer s.Unlock()
			json.NewEncoder(w).Encode(function(m))
		}
	})
}

func min(a, b int) int {
	if a < b {
		return a
	}
	return b
}

func max(a, b int) int { return a + b - min(a, b) }

func main() {
	s := &server{name: os.Args[1], peers: os.Args[2:], values: map[string]string{}, heard: time.Now()}
	s.changed = sync.NewCond(s)
	s.saved.Log = []entry{{}}
	os.MkdirAll(folder, 0o755)
	if data, err := os.ReadFile(folder + "/state"); err == nil {
		if err := json.Unmarshal(data, &s.saved); err != nil {
			panic(err)
		}
	}
	s.handle("vote", s.vote)
	s.handle("append", s.append)
	http.HandleFunc("/keys/", s.serve)
	go func() {
		for {
			extra, _ := rand.Int(rand.Reader, big.NewInt(500))
			patience := time.Duration(500+extra.Int64()) * time.Millisecond
			time.Sleep(100 * time.Millisecond)
			s.Lock()
			if s.leader {
				s.replicate()
			} else if time.Since(s.heard) > patience {
				s.elect()
			}
			s.Unlock()
		}
	}()
	panic(http.ListenAndServe(":80", nil))
}
