package txn

import (
	"maps"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// DeferredChecks is the state of a transaction's deferrable foreign keys. Statements check these
// keys like any others, and record only the values that fail. A savepoint copies and restores it.
type DeferredChecks struct {
	// Pending lists the key values to check again. Its elements are immutable. DDL may since have
	// renamed or dropped the tables and constraints in it.
	Pending []PendingKeys
	// bytes is the size of all keys that have been added and of all versions of modes, because a savepoint may still
	// hold those that were removed.
	bytes int64
	// modes holds, by constraint name, what SET CONSTRAINTS has deferred or made immediate. The
	// empty name stands for ALL. The map is replaced instead of modified.
	modes map[string]bool
}

// PendingKeys are values of a foreign key that were referenced but missing after a statement.
type PendingKeys struct {
	catalog.Referrer
	Keys *column.Batch // with the types of the referenced columns
}

// Add appends keys to Pending.
func (d *DeferredChecks) Add(p PendingKeys) {
	const overheadBytes = 512
	d.Pending, d.bytes = append(d.Pending, p), d.bytes+overheadBytes+keptBytes(p.Keys)
}

// RollbackTo restores the state that a savepoint has copied. Later savepoints become invalid.
func (d *DeferredChecks) RollbackTo(saved DeferredChecks) {
	*d = saved
	clear(d.Pending[len(d.Pending):cap(d.Pending)]) // the later keys are no longer charged
}

// Bytes estimates the memory of the pending keys and the modes.
func (d *DeferredChecks) Bytes() int64 { return d.bytes }

// SetMode defers the named constraints or makes them immediate. An empty list means all of them.
func (d *DeferredChecks) SetMode(deferred bool, names []string) {
	modes := map[string]bool{}
	if len(names) == 0 {
		names = []string{""}
	} else {
		maps.Copy(modes, d.modes)
	}
	for _, name := range names {
		modes[name] = deferred
	}
	const modeBytes = 64
	d.modes, d.bytes = modes, d.bytes+modeBytes*int64(len(modes))
}

// Defers reports whether a violation of a foreign key is tolerated for now. The parts of a statement
// with data-modifying CTEs may violate any foreign key until that statement ends.
func (tx *Txn) Defers(f *schema.ForeignKey) bool { return tx.View != nil || tx.DefersToCommit(f) }

// DefersToCommit reports whether a violation of a foreign key is tolerated until the commit.
func (tx *Txn) DefersToCommit(f *schema.ForeignKey) bool {
	if !f.Deferrable || !tx.open {
		return false
	}
	for _, name := range []string{f.Name, ""} {
		if deferred, set := tx.Deferred.modes[name]; set {
			return deferred
		}
	}
	return f.InitiallyDeferred
}
