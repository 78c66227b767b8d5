package raft

import (
	"fmt"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// The library counts entries, not bytes. It loads 64 entries for one request to a follower, and thousands
// ahead of the state machine. It also loads the last entry whenever it needs that entry's term. With large
// commands, each of these can exhaust the memory. The library therefore gets only the header of a large
// entry, and the transport and the state machine load the command when they use it.

const (
	// largeEntryBytes is the size of a command above which the library gets only the entry's header.
	largeEntryBytes = 32 << 10
	// requestBytes is the size at which a request to a follower takes no further entry.
	requestBytes = 8 << 20
)

// headerOnly is the Extensions value of an entry whose command has not been loaded. It is never stored or sent.
var headerOnly = []byte("header only")

// lazyLog is the log as the library sees it. It is safe for concurrent use.
type lazyLog struct {
	*diskGuard

	mu      sync.Mutex
	headers map[uint64]raft.Log // of the large entries that were stored since the process started
	// unapplied is the latest large entry until it is applied, or nil. Each follower's request would need a copy otherwise.
	unapplied *raft.Log
}

func newLazyLog(log *diskGuard) *lazyLog {
	return &lazyLog{diskGuard: log, headers: map[uint64]raft.Log{}}
}

func isLarge(l *raft.Log) bool { return l.Type == raft.LogCommand && len(l.Data) > largeEntryBytes }

func headerOf(l *raft.Log) raft.Log {
	return raft.Log{Index: l.Index, Term: l.Term, Type: l.Type, AppendedAt: l.AppendedAt, Extensions: headerOnly}
}

// GetLog implements raft.LogStore. It omits the command of a large entry.
func (z *lazyLog) GetLog(index uint64, out *raft.Log) error {
	z.mu.Lock()
	header, known := z.headers[index]
	z.mu.Unlock()
	if known {
		*out = header
		return nil
	}
	err := z.diskGuard.GetLog(index, out)
	if err == nil && isLarge(out) {
		*out = headerOf(out)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (z *lazyLog) StoreLog(l *raft.Log) error { return z.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (z *lazyLog) StoreLogs(logs []*raft.Log) error {
	if err := z.diskGuard.StoreLogs(logs); err != nil {
		return err
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, l := range logs {
		if isLarge(l) {
			z.headers[l.Index], z.unapplied = headerOf(l), l
		}
	}
	return nil
}

// DeleteRange implements raft.LogStore.
func (z *lazyLog) DeleteRange(from, to uint64) error {
	z.forget(from, to)
	return z.diskGuard.DeleteRange(from, to)
}

func (z *lazyLog) forget(from, to uint64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	maps.DeleteFunc(z.headers, func(index uint64, _ raft.Log) bool { return from <= index && index <= to })
	if l := z.unapplied; l != nil && from <= l.Index && l.Index <= to {
		z.unapplied = nil
	}
}

// markApplied releases the command of an entry that the state machine has reached.
func (z *lazyLog) markApplied(index uint64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if l := z.unapplied; l != nil && l.Index <= index {
		z.unapplied = nil
	}
}

// load returns the complete entry for l, a result of GetLog. If l is only a header, load reads the command. It never modifies l.
func (z *lazyLog) load(l *raft.Log) (*raft.Log, error) {
	if string(l.Extensions) != string(headerOnly) {
		return l, nil
	}
	z.mu.Lock()
	whole := z.unapplied
	z.mu.Unlock()
	if whole != nil && whole.Index == l.Index && whole.Term == l.Term {
		return whole, nil
	}
	whole = &raft.Log{}
	if err := z.diskGuard.GetLog(l.Index, whole); err != nil {
		z.forget(l.Index, l.Index) // GetLog must now report the damage, so that the library sends a snapshot
		return nil, fmt.Errorf("could not read entry %d of the Raft log: %w", l.Index, err)
	}
	if whole.Term != l.Term {
		return nil, fmt.Errorf("entry %d of the Raft log was replaced by a new leader", l.Index)
	}
	return whole, nil
}

// loadRequest loads the entries of a request, and drops those beyond requestBytes. The library takes the
// follower's next index from the request after it has been sent, so it sends the dropped entries next.
func (z *lazyLog) loadRequest(req *raft.AppendEntriesRequest) (err error) {
	bytes := 0
	for i, l := range req.Entries {
		if req.Entries[i], err = z.load(l); err != nil {
			return err
		}
		if bytes += len(req.Entries[i].Data); bytes >= requestBytes {
			req.Entries = req.Entries[:i+1]
			break
		}
	}
	if n := len(req.Entries); n > 0 {
		// The library's follower commits up to the end of its own log, where it may have entries of an old
		// leader. Figure 2 of the Raft paper commits only up to the last entry of the request.
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.Entries[n-1].Index)
	}
	req.Entries = splitEntries(req.Entries)
	return nil
}

// loadingFSM loads each command just before it is applied.
type loadingFSM struct {
	*fsm
	entries *lazyLog
}

// Apply implements raft.FSM. Like the library, it panics if a committed entry cannot be read.
func (f loadingFSM) Apply(l *raft.Log) any {
	whole, err := f.entries.load(l)
	if err != nil {
		panic(err)
	}
	defer f.entries.markApplied(l.Index)
	return f.fsm.Apply(whole)
}

// loadingTransport loads the commands of each request just before it is sent.
type loadingTransport struct {
	*snapshotLoopDetector
	entries *lazyLog
}

// AppendEntries implements raft.Transport.
func (t loadingTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	if err := t.entries.loadRequest(req); err != nil {
		return err
	}
	return t.snapshotLoopDetector.AppendEntries(id, to, req, res)
}

// AppendEntriesPipeline implements raft.Transport.
func (t loadingTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.snapshotLoopDetector.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return loadingPipeline{inner, t.entries}, nil
}

type loadingPipeline struct {
	raft.AppendPipeline
	entries *lazyLog
}

// AppendEntries implements raft.AppendPipeline.
func (p loadingPipeline) AppendEntries(req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.entries.loadRequest(req); err != nil {
		return nil, err
	}
	return p.AppendPipeline.AppendEntries(req, res)
}
