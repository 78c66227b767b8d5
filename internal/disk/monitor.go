// Package disk detects a local disk that is full, failing or stalled, and puts a deadline on writes.
//
// A system call cannot be canceled, so a Monitor times every write from another goroutine, as the
// disk health checks of Pebble do. It has two limits. After StallTimeout it reports the disk as
// stalled, so that the process can hand its work to others, but the write keeps waiting: there may
// be no other process, and most stalls are short. After WriteDeadline the write fails.
package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

const (
	// StallTimeout is how long a write may take before the disk counts as stalled.
	StallTimeout = 2 * time.Second
	// WriteDeadline is how long a write may take before its caller gets ErrStalled.
	WriteDeadline = 20 * time.Second
	// minSyncRate extends both limits for a sync, in bytes per second. A healthy disk needs many
	// seconds for a large file.
	minSyncRate = 8 << 20

	tickInterval  = 250 * time.Millisecond
	probeInterval = time.Second
)

// ErrStalled means that the disk does not complete writes in time. A write that returns it may
// still take effect, but only before any later write does.
var ErrStalled = errors.New("disk is stalled: writes do not complete in time")

// Config configures a Monitor.
type Config struct {
	// Dir is a directory on the disk, which no other process uses.
	Dir string
	// Name labels the metrics.
	Name string
	// Fault, if not nil, runs as part of every write, and fails the write if it returns an error.
	// Tests use it to simulate a disk that hangs. isSync is false for a write to the page cache.
	Fault func(isSync bool) error
	// DiskBytes replaces resource.DiskBytes in tests. It may be nil.
	DiskBytes  func(dir string) (used, total uint64)
	Log        *slog.Logger
	Registerer prometheus.Registerer // may be nil
}

// Monitor watches the writes to one disk. It also syncs a small file every second, so that an idle
// process notices a fault and its end. It is safe for concurrent use. A nil Monitor watches nothing
// and reports no fault.
type Monitor struct {
	*monitorState
	level resource.DiskLevel // see At
}

// monitorState is shared by the monitors of all levels.
type monitorState struct {
	cfg         Config
	syncSeconds prometheus.Histogram
	stop        func()
	probeFile   vfs.File // unlinked; owned by the goroutine that probes

	mu       sync.Mutex // guards the fields below, and is never held during I/O
	pending  map[*write]struct{}
	stalled  bool
	stalls   int // number of ticks that have found a stalled write
	probeErr error
	space    diskSpace // at the last probe
	// expired is closed once a write has passed its deadline, and replaced when all pending writes
	// have returned. No write with a deadline starts in between, so none overtakes an abandoned one.
	expired chan struct{}
}

// write is a pending operation.
type write struct {
	isSync bool
	// waited counts ticks instead of reading the clock, so that a pause of the whole process does not
	// look like a stall. It starts below zero for a large sync.
	waited time.Duration
}

func syncOf(bytes int64) *write {
	return &write{isSync: true, waited: -time.Duration(bytes/minSyncRate) * time.Second}
}

// StartMonitor probes the disk once and returns its monitor, at the level resource.DiskLocal. The caller must close it.
func StartMonitor(cfg Config) *Monitor {
	if cfg.DiskBytes == nil {
		cfg.DiskBytes = resource.DiskBytes
	}
	m := &Monitor{&monitorState{cfg: cfg, pending: map[*write]struct{}{}, expired: make(chan struct{})}, resource.DiskLocal}
	m.syncSeconds = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "alluvium_disk_sync_seconds", Help: "Latency of fsync on the data directory or a separate spill directory, in seconds.",
		ConstLabels: prometheus.Labels{"directory": cfg.Name}, Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16),
	})
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(m.syncSeconds)
	}
	stopTicks := every(tickInterval, m.newTicker())
	m.probe()
	stopProbes := every(probeInterval, m.probe)
	m.stop = func() {
		stopProbes() // first, because only a tick releases a probe that hangs
		stopTicks()
	}
	return m
}

// At returns the same monitor for a writer of another level. The level decides when Err reports a full disk, and when
// the writes of FS fail for that reason.
func (m *Monitor) At(level resource.DiskLevel) *Monitor {
	if m == nil {
		return nil
	}
	return &Monitor{m.monitorState, level}
}

// every calls f periodically. stop waits for a running call.
func every(interval time.Duration, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for retry.Sleep(ctx, interval) {
			f()
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// Close stops the monitor. Later writes have no deadline.
func (m *Monitor) Close() {
	m.stop()
	if m.probeFile != nil {
		m.probeFile.Close() // the content is discarded
	}
}

// Err returns why the disk cannot be written, or nil. It does not block.
func (m *Monitor) Err() error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stalled {
		return ErrStalled
	}
	return cmp.Or(m.space.check(m.level), m.probeErr)
}

// IsFull reports whether the disk has too little space for the monitor's level.
func (m *Monitor) IsFull() bool { return errors.Is(m.Err(), syscall.ENOSPC) }

// Stalled reports whether Err is ErrStalled. A disk stays stalled until a probe has completed during
// which no write was slow.
func (m *Monitor) Stalled() bool { return errors.Is(m.Err(), ErrStalled) }

// Hangs reports whether a write has passed WriteDeadline, so that all further writes fail.
func (m *Monitor) Hangs() bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return isClosed(m.expired)
}

// Track calls f, which writes and syncs about the given number of bytes, and watches its progress.
// f has no deadline, so Track is for a library that does its own I/O and cannot abandon a write.
func (m *Monitor) Track(bytes int64, f func() error) error {
	if m == nil {
		return f()
	}
	w := syncOf(bytes)
	m.mu.Lock()
	m.pending[w] = struct{}{}
	m.mu.Unlock()
	return m.run(w, f)
}

// withDeadline calls f in another goroutine and waits for it, or until some write has passed its
// deadline. After ErrStalled, f may still be running, so the caller must not touch what f uses.
func (m *Monitor) withDeadline(w *write, f func() error) error {
	m.mu.Lock()
	expired := m.expired
	if isClosed(expired) {
		m.mu.Unlock()
		return ErrStalled
	}
	m.pending[w] = struct{}{}
	m.mu.Unlock()
	done := make(chan error, 1)
	go func() { done <- m.run(w, f) }()
	select {
	case err := <-done:
		return err
	case <-expired:
		return ErrStalled
	}
}

// run performs a pending write.
func (m *Monitor) run(w *write, f func() error) error {
	defer m.finish(w, time.Now())
	if m.cfg.Fault != nil {
		if err := m.cfg.Fault(w.isSync); err != nil {
			return err
		}
	}
	return f()
}

func (m *Monitor) finish(w *write, began time.Time) {
	if w.isSync {
		m.syncSeconds.Observe(time.Since(began).Seconds())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if delete(m.pending, w); len(m.pending) == 0 && isClosed(m.expired) {
		m.expired = make(chan struct{})
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// newTicker returns a function that ages the pending writes and logs when a fault begins or ends.
func (m *Monitor) newTicker() func() {
	failing := false
	return func() {
		m.agePending()
		err := m.Err()
		switch {
		case err != nil && !failing:
			m.cfg.Log.Error("cannot write to the disk", "dir", m.cfg.Dir, "err", err)
		case err == nil && failing:
			m.cfg.Log.Info("the disk is writable again", "dir", m.cfg.Dir)
		}
		failing = err != nil
	}
}

func (m *Monitor) agePending() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for w := range m.pending {
		w.waited += tickInterval
	}
	longest := m.longestWait()
	if longest >= StallTimeout {
		m.stalled = true
		m.stalls++
	}
	if longest >= WriteDeadline && !isClosed(m.expired) {
		close(m.expired)
	}
}

// longestWait returns the age of the oldest pending write. The caller holds mu.
func (m *Monitor) longestWait() (longest time.Duration) {
	for w := range m.pending {
		longest = max(longest, w.waited)
	}
	return longest
}

// probe tests the disk, and ends a stall if the disk has kept up meanwhile.
func (m *Monitor) probe() {
	m.mu.Lock()
	stallsBefore := m.stalls
	m.mu.Unlock()
	space, err := m.probeSpace()
	if err == nil && space.check(resource.DiskLog) == nil {
		if err = m.tryWrite(); err != nil { // a disk quota can fail writes although there is free space
			err = fmt.Errorf("disk is not writable: %w", err)
		}
	}
	if errors.Is(err, ErrStalled) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.space, m.probeErr = space, err
	m.stalled = m.stalls != stallsBefore || m.longestWait() >= StallTimeout
}

// diskSpace is the size of a disk and its used part, in bytes. It is zero if they are unknown.
type diskSpace struct{ used, total uint64 }

// check returns an error if the next write of a level may not fit.
func (s diskSpace) check(level resource.DiskLevel) error {
	return level.Check(s.used, s.total, chunkBytes)
}

// readSpace can hang on a network file system, so it must run under a deadline.
func (m *Monitor) readSpace() (s diskSpace) {
	s.used, s.total = m.cfg.DiskBytes(m.cfg.Dir)
	return s
}

func (m *Monitor) probeSpace() (diskSpace, error) {
	var space diskSpace
	if err := m.withDeadline(&write{}, func() error { space = m.readSpace(); return nil }); err != nil {
		return diskSpace{}, err // the abandoned call may still set space
	}
	return space, nil
}

func (m *Monitor) tryWrite() error {
	if m.probeFile == nil {
		fsys, name := m.At(resource.DiskLog).FS(vfs.OS), filepath.Join(m.cfg.Dir, "disk-check")
		f, err := fsys.Create(name)
		if err != nil {
			return err
		}
		m.probeFile = f
		_ = fsys.Remove(name) // if unlinking fails, only a small file is left behind
	}
	_, err := m.probeFile.Write(make([]byte, 4096))
	return cmp.Or(err, m.probeFile.Sync(), m.probeFile.Truncate(0))
}
