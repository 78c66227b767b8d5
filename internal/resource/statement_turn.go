package resource

import (
	"sync"
	"time"
)

// maxStatementTurn limits how long large builds leave the pool to statements at a time.
const maxStatementTurn = 10 * time.Second

// statementTurn is a pause between large builds with Build.TakesTurns. The pool never cancels a build, and admits the next one as soon as
// another ends, so without pauses one owner's backlog would keep most of the pool from all users for as long as it lasts.
//
// A turn follows only a build that has displaced a statement, and is no longer than that build. Each attempt at a
// build waits for at most one turn, so statements cannot starve builds. It is safe for concurrent use.
type statementTurn struct {
	mu          sync.Mutex
	displacedAt time.Time // when builds last displaced a statement; see Pool.recordShortage
	end         time.Time // of the latest turn
}

// recordShortage is called when a is evicted, or is refused n more bytes. The builds have displaced a if they hold more than
// its user needs, because the pool would cancel them first if they were statements.
func (p *Pool) recordShortage(a *Account, n int64) {
	if p.heldBytes() > a.owner.used.Load()+n {
		p.turn.mu.Lock()
		defer p.turn.mu.Unlock()
		p.turn.displacedAt = time.Now()
	}
}

// BuildsDisplaceStatements reports whether a statement has recently lacked the memory that builds hold. Builds should then
// finish as soon as they can.
func (p *Pool) BuildsDisplaceStatements() bool {
	if p == nil {
		return false
	}
	p.turn.mu.Lock()
	defer p.turn.mu.Unlock()
	return time.Since(p.turn.displacedAt) < maxStatementTurn
}

// startAfterBuild is called at the end of a large build that began at start.
func (t *statementTurn) startAfterBuild(start time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if end := time.Now().Add(min(time.Since(start), maxStatementTurn)); !t.displacedAt.Before(start) && end.After(t.end) {
		t.end = end
	}
}

// await returns when the current turn is over or done is closed. It ignores later turns, so the wait is bounded.
func (t *statementTurn) await(done <-chan struct{}) {
	t.mu.Lock()
	wait := time.Until(t.end)
	t.mu.Unlock()
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-done:
		}
	}
}
