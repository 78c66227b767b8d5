package feed

import (
	"context"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// maxOptimisticConflicts is the number of consecutive conflicts after which a feeder locks its table before it
	// reads stored rows. It keeps doing so for contentionTime, or else steady writes would make it read all records three times.
	maxOptimisticConflicts = 2
	contentionTime         = time.Minute
	// lockTimeout is how long a feeder waits for a transaction's lock before it continues without its own.
	lockTimeout = time.Second
	// firstHoldLimit limits how long SQL writers wait for a feeder, which may itself be waiting for the rest of a
	// transaction or for the deep store. The limit doubles with each further conflict, so any commit fits in the end.
	firstHoldLimit = 10 * time.Second
	// maxWritersTurn limits the pause between two locks. It exceeds the interval at which a waiting writer polls.
	maxWritersTurn = 300 * time.Millisecond
)

// contention counts a table's commits that have failed because SQL had changed rows that they depend on. It
// belongs to the Feed, because each such conflict restarts the feeder's session.
type contention struct {
	mu        sync.Mutex
	conflicts int       // since the last commit that read stored rows
	until     time.Time // see contentionTime
}

func (c *contention) recordConflict() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conflicts++
}

// recordCommit records the success of a commit that has read stored rows.
func (c *contention) recordCommit() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conflicts >= maxOptimisticConflicts {
		c.until = time.Now().Add(contentionTime)
	}
	c.conflicts = 0
}

func (c *contention) isHigh() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conflicts >= maxOptimisticConflicts || time.Now().Before(c.until)
}

func (c *contention) holdLimit() time.Duration {
	const maxDoublings = 10
	c.mu.Lock()
	defer c.mu.Unlock()
	return firstHoldLimit << min(max(c.conflicts-maxOptimisticConflicts, 0), maxDoublings)
}

// writerLock makes SQL writers wait for a session's next commit, with the table lock that a schema change takes to
// catch up with them. It only ensures progress. The controllers validate the read set in any case, so a session can
// lose the lock or do without it.
type writerLock struct {
	holder *locks.Holder

	mu sync.Mutex // guards the fields below, and is held while a lock is requested or released
	// users has the feeders whose next commit needs the lock. A holder releases all of its tables at once.
	users     map[*feeder]bool
	since     time.Time   // when the first table was locked
	expiry    *time.Timer // releases the tables after contention.holdLimit; nil if there are no users
	notBefore time.Time   // the end of the writers' turn
}

// holdOff tries to lock the table of f until admit is called. No commit of that table may be in flight.
func (l *writerLock) holdOff(f *feeder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users[f] || !retry.Sleep(f.ctx, time.Until(l.notBefore)) {
		return
	}
	table := locks.Table{ID: f.table.ID, Mode: clusterstate.CatchUp}
	// After the controllers grant the lock, LockTables waits for this server's copy of the cluster state to catch up.
	// The timeout releases the lock if that copy has stalled.
	ctx, cancel := context.WithTimeout(f.ctx, firstHoldLimit)
	defer cancel()
	if _, err := l.holder.LockTables(ctx, []locks.Table{table}, &locks.Wait{Timeout: lockTimeout}); err != nil {
		f.env.Log.Warn("could not hold off SQL writers; the stream's commit may conflict with them", "table", f.table.Name, "err", err)
		return
	}
	if l.users[f] = true; l.expiry == nil {
		l.since, l.expiry = time.Now(), time.AfterFunc(f.feed.contention.holdLimit(), l.admitAll)
	}
}

// admit releases the tables, unless a feeder other than f still needs the lock.
func (l *writerLock) admit(f *feeder) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.users, f); len(l.users) == 0 {
		l.release()
	}
}

// admitAll releases the tables.
func (l *writerLock) admitAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release()
}

func (l *writerLock) release() {
	if l.holder.EndTransaction(); l.expiry == nil {
		return
	}
	l.expiry.Stop()
	clear(l.users)
	// Locks are not granted in order, so a feeder with a backlog would otherwise starve the writers.
	l.expiry, l.notBefore = nil, time.Now().Add(min(time.Since(l.since), maxWritersTurn))
}
