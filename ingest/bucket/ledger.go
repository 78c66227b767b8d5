package bucket

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// ledgerFile identifies one version of a file in the ledger.
type ledgerFile struct {
	Key      string `json:"key"`
	Version  string `json:"version"`
	Bytes    int64  `json:"bytes"`
	Modified int64  `json:"modifiedMicros"`
	// Overwrites is true if an earlier entry has another version of the file. Reading both would duplicate rows, so
	// this version yields one rejected record instead.
	Overwrites bool `json:"overwrites,omitempty"`
}

// versionName returns the name under which the ledger remembers one version of a file.
func versionName(key, version string) string { return key + "\x00" + version }

// entry is a group of files that were discovered together.
type entry struct {
	Discovered int64        `json:"discoveredMicros"`
	Files      []ledgerFile `json:"files"`
}

// nameHash is the truncated SHA-256 of an object key or of a versionName.
type nameHash [16]byte

func hashOf(key string) nameHash {
	sum := sha256.Sum256([]byte(key))
	return nameHash(sum[:len(nameHash{})])
}

const (
	maxEntryFiles = 1000
	// summaryEvery is the number of entries between summaries. A summary is a checkpoint of all
	// name hashes, so that startup only has to read the entries after it.
	summaryEvery = 256
	summaryName  = "names"
	// recentEntries is the number of latest entries that are cached.
	recentEntries = 8
)

// ledger is an append-only log that orders the files. Entries 0, 1, 2, ... are immutable objects.
//
// INVARIANT: a file appears at most once without Overwrites, despite concurrent writers and crashes. A writer
// creates entry n with PutIfAbsent, and only after it has applied all earlier entries.
type ledger struct {
	store  objstore.Store // persists the entries; nil keeps them in memory only
	prefix string
	// ioLock serializes catch-up and appends. It is a semaphore so that waiting can be canceled.
	ioLock      *semaphore.Weighted
	summaryRead bool // true once readSummary has run; guarded by ioLock

	mu      sync.Mutex // guards the fields below
	entries uint64
	names   map[nameHash]struct{}
	recent  map[uint64]*entry
}

func newLedger(store objstore.Store, prefix string) *ledger {
	return &ledger{store: store, prefix: prefix, ioLock: semaphore.NewWeighted(1), names: map[nameHash]struct{}{}, recent: map[uint64]*entry{}}
}

func (l *ledger) persistent() bool { return l.store != nil }

func (l *ledger) key(number uint64) string { return fmt.Sprintf("%s%012d.json", l.prefix, number) }

// length returns the number of ledger entries that this process knows of. Other servers may have
// appended more.
func (l *ledger) length() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries
}

// has reports whether a file key or a versionName is in one of the ledger entries that this process knows of.
func (l *ledger) has(key string) bool {
	h := hashOf(key)
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.names[h]
	return ok
}

// isDuplicate reports whether another writer has made f redundant.
func (l *ledger) isDuplicate(f ledgerFile) bool {
	if f.Overwrites {
		return l.has(versionName(f.Key, f.Version))
	}
	return l.has(f.Key)
}

// entry returns a ledger entry, or objstore.ErrNotFound if the entry has not been written.
func (l *ledger) entry(ctx context.Context, number uint64) (*entry, error) {
	l.mu.Lock()
	e := l.recent[number]
	l.mu.Unlock()
	if e != nil {
		return e, nil
	}
	raw, err := l.read(ctx, l.key(number))
	if err != nil {
		return nil, err
	}
	if e = new(entry); json.Unmarshal(raw, e) != nil || len(e.Files) == 0 {
		return nil, fmt.Errorf("the list of ingested files in %s is damaged", l.store.URI(l.key(number)))
	}
	return e, nil
}

func (l *ledger) read(ctx context.Context, key string) ([]byte, error) {
	if !l.persistent() {
		return nil, objstore.ErrNotFound
	}
	r, err := l.store.Get(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("file ledger: %w", err)
	}
	defer r.Close()
	return io.ReadAll(r)
}

// withLock acquires ioLock, catches up with the stored ledger, and calls f.
func (l *ledger) withLock(ctx context.Context, f func() error) error {
	if err := l.ioLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.ioLock.Release(1)
	if !l.summaryRead {
		if err := l.readSummary(ctx); err != nil {
			return err
		}
		l.summaryRead = true
	}
	if err := l.readNewEntries(ctx); err != nil {
		return err
	}
	return f()
}

// catchUp applies the entries that other servers have appended.
func (l *ledger) catchUp(ctx context.Context) error {
	return l.withLock(ctx, func() error { return nil })
}

func (l *ledger) readNewEntries(ctx context.Context) error {
	for {
		e, err := l.entry(ctx, l.length())
		if errors.Is(err, objstore.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		l.apply(e)
	}
}

func (l *ledger) apply(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range e.Files {
		l.names[hashOf(f.Key)] = struct{}{}
		l.names[hashOf(versionName(f.Key, f.Version))] = struct{}{}
	}
	if l.recent[l.entries] = e; l.persistent() {
		delete(l.recent, l.entries-recentEntries)
	}
	l.entries++
}

// add appends, in order, the files that are not yet in the ledger. Their keys must be distinct.
func (l *ledger) add(ctx context.Context, files []ledgerFile) error {
	if len(files) == 0 {
		return nil
	}
	return l.withLock(ctx, func() error {
		for len(files) > 0 {
			next := files[:min(len(files), maxEntryFiles)]
			e := &entry{Discovered: time.Now().UnixMicro(), Files: slices.DeleteFunc(slices.Clone(next), l.isDuplicate)}
			won, err := l.append(ctx, e)
			if err != nil {
				return err
			}
			if won {
				files = files[len(next):]
			}
		}
		return nil
	})
}

// append writes the next entry. If another writer wins the race, append catches up and returns
// false.
func (l *ledger) append(ctx context.Context, e *entry) (won bool, err error) {
	if len(e.Files) == 0 {
		return true, nil
	}
	if l.persistent() {
		raw, err := json.Marshal(e)
		if err != nil {
			return false, err
		}
		number := l.length()
		switch err := l.store.PutIfAbsent(ctx, l.key(number), bytes.NewReader(raw), int64(len(raw))); {
		case errors.Is(err, objstore.ErrExists):
			return false, l.readNewEntries(ctx)
		case err != nil:
			return false, fmt.Errorf("file ledger: %w", err)
		}
	}
	l.apply(e)
	if l.persistent() && l.length()%summaryEvery == 0 {
		_ = l.writeSummary(ctx) // best effort: a summary only speeds up startup
	}
	return true, nil
}

// writeSummary writes the entry count, the name hashes and a checksum. Every summary describes a
// valid prefix of the ledger, so writers may overwrite each other.
func (l *ledger) writeSummary(ctx context.Context) error {
	l.mu.Lock()
	raw := binary.BigEndian.AppendUint64(make([]byte, 0, 12+len(l.names)*len(nameHash{})), l.entries)
	for h := range l.names {
		raw = append(raw, h[:]...)
	}
	l.mu.Unlock()
	raw = binary.BigEndian.AppendUint32(raw, crc32.ChecksumIEEE(raw))
	return l.store.Put(ctx, l.prefix+summaryName, bytes.NewReader(raw), int64(len(raw)))
}

// readSummary loads the summary. A missing or corrupt one is ignored, so that all entries are
// replayed.
func (l *ledger) readSummary(ctx context.Context) error {
	raw, err := l.read(ctx, l.prefix+summaryName)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	end := len(raw) - 4
	if end < 8 || (end-8)%len(nameHash{}) != 0 || binary.BigEndian.Uint32(raw[end:]) != crc32.ChecksumIEEE(raw[:end]) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = binary.BigEndian.Uint64(raw)
	for h := range slices.Chunk(raw[8:end], len(nameHash{})) {
		l.names[nameHash(h)] = struct{}{}
	}
	return nil
}
