package raft

import (
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
)

func TestFullLogFilesKeepNoBuffers(t *testing.T) {
	meta := &metadb.BoltMetaDB{}
	defer meta.Close()
	log, err := openWAL(t.TempDir(), hclog.NewNullLogger(), meta)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	liveBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	const entries = 4
	before := liveBytes()
	for i := range uint64(entries) {
		if err := log.StoreLog(&raft.Log{Index: i + 1, Term: i, Data: make([]byte, walSegmentBytes)}); err != nil {
			t.Fatal(err)
		}
	}
	if grown := liveBytes() - before; grown > entries*walSegmentBytes/2 {
		t.Errorf("the log keeps %d bytes in memory", grown)
	}
	for i := range uint64(entries) {
		var entry raft.Log
		if err := log.GetLog(i+1, &entry); err != nil || entry.Term != i || len(entry.Data) != walSegmentBytes {
			t.Errorf("entry %d has the term %d and %d bytes, error: %v", i+1, entry.Term, len(entry.Data), err)
		}
	}
}
