package raft

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/internal/testutil"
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
