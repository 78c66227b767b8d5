// Package visibility decides which rows of its segments a fragment sees. Each rule is a Filter:
// superseded upsert rows, deleted rows, rows newer than the snapshot, and the versions of a
// temporal table. Uncommitted supplies the additional rows that the fragment's own transaction has
// written.
package visibility

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// Scan is the input of one leaf, as it passes through the filters.
type Scan struct {
	Fragment *plan.Fragment
	// Leaf is the fragment's leaf with this server's table definition.
	Leaf     *plan.Leaf
	Segments []segment.Segment
	// Memory is the fragment's account. It may be nil.
	Memory *resource.Account
	// Eval evaluates expressions and accounts for memory. It is set only for the filters that run
	// after the join hash tables are built (see Filters.For).
	Eval *fn.Context
	// RunTasks runs tasks in parallel; see exec.Engine.RunTasks. It is set only for the filters
	// that run after the join hash tables are built.
	RunTasks func(ctx *fn.Context, n int, work time.Duration, task func(i int) error) error
}

// Filter restricts a scan to the rows that its fragment may see.
type Filter interface {
	// Apply returns in with its segments, and possibly its leaf, replaced. It does not modify the
	// originals. The result borrows the input segments, which the caller retains and releases.
	// Apply is safe for concurrent use. A *segstore.MissingError means that another replica may
	// be able to serve the fragment.
	Apply(ctx context.Context, in Scan) (Scan, error)
}

// Filters holds the filters of a server and selects those that a leaf needs.
type Filters struct {
	rows, upserts, events, temporal, none Filter
}

// NewFilters returns the filters over a server's segments. temporalCache holds the key indexes of
// temporal tables.
func NewFilters(env *instance.Env, set *segstore.Set, keys *pkindex.Set, temporalCache *TemporalCache) *Filters {
	deleted := &deletedFilter{env: env, segments: set}
	return &Filters{
		rows: chain{deleted, snapshotFilter{}},
		// Upsert tables need no delete filter. Their delete bitmaps list only rows that never
		// became current, which the primary-key index already hides.
		upserts: chain{&supersededFilter{env, keys}, snapshotFilter{}},
		// A query of a temporal table already names the commits that it reads, so it needs no
		// snapshotFilter to hide newer rows.
		events:   deleted,
		temporal: &temporalFilter{env: env, cache: temporalCache},
		none:     chain{},
	}
}

// For returns the two filters for a leaf, which must have this server's table definition. Apply the
// early filter before the fragment exchanges any rows. Apply the late filter once the leaf's join
// hash tables are built, because an as-of join needs them to resolve row versions.
func (f *Filters) For(leaf *plan.Leaf) (early, late Filter) {
	switch {
	// leaf.Temporal is nil if the leaf reads the raw events of a temporal table, which is the next
	// case.
	case leaf.Temporal != nil:
		return f.events, f.temporal
	case leaf.Table.Model() == schema.ModelTemporal:
		return chain{sequencePruner{}, f.rows}, f.none
	case leaf.Table.Model() == schema.ModelUpsert:
		return f.upserts, f.none
	}
	return f.rows, f.none
}

// chain applies filters in order and stops at the first error.
type chain []Filter

func (c chain) Apply(ctx context.Context, in Scan) (_ Scan, err error) {
	for _, f := range c {
		if in, err = f.Apply(ctx, in); err != nil {
			break
		}
	}
	return in, err
}
