package raft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

func TestLazyLog(t *testing.T) {
	mem := raft.NewInmemStore()
	disk := newDiskGuard(&stores{logs: mem, stable: mem}, nil, func(error) {})
	log := newLazyLog(disk)
	var stored []*raft.Log
	for i, size := range []int{10, requestBytes / 2, requestBytes/2 + 1, pieceBytes} {
		stored = append(stored, &raft.Log{Index: uint64(i + 1), Term: 1, Data: bytes.Repeat([]byte{byte(i)}, size)})
	}
	if err := log.StoreLogs(stored); err != nil {
		t.Fatal(err)
	}
	request := func(log *lazyLog) *raft.AppendEntriesRequest {
		req := &raft.AppendEntriesRequest{}
		for _, want := range stored {
			l := &raft.Log{}
			if err := log.GetLog(want.Index, l); err != nil || l.Term != want.Term || len(l.Data) > largeEntryBytes {
				t.Fatalf("entry %d has term %d and %d bytes (error: %v)", want.Index, l.Term, len(l.Data), err)
			}
			req.Entries = append(req.Entries, l)
		}
		return req
	}
	for name, log := range map[string]*lazyLog{"running": log, "restarted": newLazyLog(disk)} {
		req := request(log)
		if err := log.loadRequest(req); err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(req.Entries, func(l *raft.Log) bool { return len(l.Data) > pieceBytes }) {
			t.Errorf("%s: the request has an entry that takes quadratic time to decode", name)
		}
		same := func(a, b *raft.Log) bool {
			return a.Index == b.Index && bytes.Equal(a.Data, b.Data) && a.Extensions == nil
		}
		if got := joinEntries(req.Entries); !slices.EqualFunc(got, stored[:3], same) {
			t.Errorf("%s: the request has %d entries, want the first 3 unchanged", name, len(got))
		}
	}

	log.markApplied(4)
	stale := request(log)
	if err := errors.Join(log.DeleteRange(3, 4), log.StoreLog(&raft.Log{Index: 3, Term: 2})); err != nil {
		t.Fatal(err)
	}
	if err := log.loadRequest(stale); err == nil {
		t.Error("a request took an entry of a later term")
	}
	var l raft.Log
	if err := log.GetLog(3, &l); err != nil || l.Term != 2 {
		t.Errorf("the replaced entry has term %d (error: %v)", l.Term, err)
	}

	if err := errors.Join(log.GetLog(2, &l), mem.DeleteRange(1, 2)); err != nil { // like a damaged entry
		t.Fatal(err)
	}
	if _, err := log.load(&l); err == nil || !errors.Is(log.GetLog(2, &l), raft.ErrLogNotFound) {
		t.Errorf("the log keeps the header of an entry that it cannot read (error: %v)", err)
	}
}

func TestLargeCommandsReachFollowers(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		nodes, _, start := threeVoters(t)
		leader, away := waitLeader(t, nodes), "a"
		if leader.id == away {
			away = "b"
		}
		nodes[away].Close()
		names := []string{strings.Repeat("a", requestBytes/2), strings.Repeat("b", pieceBytes), "c"} // a command has its name twice
		for _, name := range names {
			set(t, leader, name)
		}
		nodes[away] = start(away)
		for _, n := range nodes {
			waitFor(t, "it has all schemas", func() bool {
				return !slices.ContainsFunc(names, func(name string) bool { return n.State().Schema(name) == nil })
			})
		}
	})
}

// A follower that cannot truncate its log rejects requests, so the leader goes back to entries that both have.
func TestShortenedRequestCommitsNoStaleEntry(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		follower := open(t, Config{ID: "a", Peers: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"}})
		send := func(term, commit uint64, entries ...*raft.Log) {
			req := &raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("127.0.0.1:2")},
				Term:      term, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: commit, Entries: entries,
			}
			if err := newLazyLog(nil).loadRequest(req); err != nil {
				t.Fatal(err)
			}
			req.Entries = joinEntries(req.Entries)
			responses := make(chan raft.RPCResponse, 1)
			follower.votes.rpcs <- raft.RPC{Command: req, RespChan: responses}
			if res := <-responses; res.Error != nil || !res.Response.(*raft.AppendEntriesResponse).Success {
				t.Fatalf("the follower rejected the request: %+v", res)
			}
		}
		send(2, 0, &raft.Log{Index: 2, Term: 2}, &raft.Log{Index: 3, Term: 2})
		// The follower compares only the terms of entries that it has.
		send(3, 3, &raft.Log{Index: 2, Term: 2, Data: make([]byte, requestBytes)}, &raft.Log{Index: 3, Term: 3})
		if got := follower.raft.CommitIndex(); got != 2 {
			t.Errorf("the follower committed entry %d, but only those up to 2 are the leader's", got)
		}
	})
}

// severableConn fails while cut returns true.
type severableConn struct {
	net.Conn
	cut func() bool
}

func (c severableConn) Write(p []byte) (int, error) {
	if c.cut() {
		c.Close()
	}
	return c.Conn.Write(p)
}

func TestLargeCommandsSurviveRandomFaults(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testRandomFaults(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func testRandomFaults(t *testing.T, rng *rand.Rand) {
	ids := []string{"a", "b", "c"}
	peers, configs, nodes := map[string]string{}, map[string]Config{}, map[string]*Node{}
	var isolated atomic.Value // the address of the node that is cut off
	for _, id := range ids {
		l := memnet.Listen()
		own := l.Addr().String()
		peers[id] = own
		dial := func(addr string, _ time.Duration) (net.Conn, error) {
			c, err := memnet.Dial(context.Background(), addr)
			return severableConn{c, func() bool { return isolated.Load() == own || isolated.Load() == addr }}, err
		}
		configs[id] = Config{ID: id, Dir: t.TempDir(), Listener: l, Peers: peers, Dial: dial, Timeout: 200 * time.Millisecond, CompactBytes: 2 * requestBytes}
	}
	for _, id := range ids {
		nodes[id] = open(t, configs[id])
	}
	cluster(t, waitLeader(t, nodes), "c")

	var proposals sync.WaitGroup
	documents, acknowledged := make([][]byte, 40), make([]bool, 40)
	sizes := []int{1, largeEntryBytes, pieceBytes, pieceBytes, 3 * pieceBytes, 3 * pieceBytes, requestBytes / 2, requestBytes}
	noise := make([]byte, requestBytes+len(documents))
	rand.NewChaCha8([32]byte{}).Read(noise)
	for i := range documents {
		documents[i] = noise[i:][:sizes[rng.IntN(len(sizes))]]
		raw, err := proto.Marshal(&pb.Command{Body: &pb.Command_PutSchema{PutSchema: &pb.PutSchema{
			Schema: &pb.Schema{Name: fmt.Sprint("s", i), Document: documents[i], Columns: []*pb.Column{{Id: 1, Name: "a"}}}}}})
		if err != nil {
			t.Fatal(err)
		}
		leader := waitLeader(t, nodes)
		victim := []string{leader.id, ids[rng.IntN(len(ids))]}[rng.IntN(2)]
		fault := rng.IntN(10)
		if fault < 2 {
			isolated.Store(peers[victim])
		}
		proposals.Go(func() {
			res, err := leader.Apply(t.Context(), raw)
			acknowledged[i] = err == nil && res.Code == 0
		})
		time.Sleep(time.Duration(rng.IntN(2)*rng.IntN(300)) * time.Millisecond)
		switch fault {
		case 2:
			isolated.Store("")
		case 3:
			isolated.Store("")
			nodes[victim].Close()
			cfg := configs[victim]
			cfg.Listener = memnet.ListenAt(peers[victim])
			nodes[victim] = open(t, cfg)
		case 4:
			if index, err := nodes[victim].Seal(); err == nil {
				_ = nodes[victim].Wipe(index) // fails if the node has entries that are not committed
			}
		}
	}
	isolated.Store("")
	proposals.Wait()
	time.Sleep(time.Second) // lets an isolated node rejoin
	leader := waitLeader(t, nodes)
	set(t, leader, "last")
	if !slices.Contains(acknowledged, true) {
		t.Error("no command succeeded")
	}
	for id, n := range nodes {
		waitFor(t, id+" has caught up", func() bool { return n.State().Schema("last") != nil })
		for i, document := range documents {
			name := fmt.Sprint("s", i)
			got := n.State().Schema(name)
			if !proto.Equal(got, leader.State().Schema(name)) || (acknowledged[i] || got != nil) && !bytes.Equal(got.GetDocument(), document) {
				t.Errorf("%s has lost or changed command %d (acknowledged: %t)", id, i, acknowledged[i])
			}
		}
	}
}
