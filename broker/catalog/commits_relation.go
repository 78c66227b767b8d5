package catalog

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// This file implements system.commits. A stream adds hundreds of thousands of commits a day, so the
// relation streams its rows and uses predicates, join keys and LIMIT to skip commits.

// commitAccess is how much of a commit a session may see.
type commitAccess uint8

// The levels of access to a commit. Each level also reveals everything that the lower levels do.
const (
	accessNothing   commitAccess = iota
	accessExistence              // reveals the commit's number, time, tables and, for a rollback, the commit rolled back to
	accessCounts                 // also reveals how many rows the commit added and removed
	// accessEverything also reveals the commit's author, message, idempotency token and hash. They are
	// sensitive because the message and token can contain row values, and a user could verify
	// guessed rows against the hash.
	accessEverything
)

// Batches start small, so that a LIMIT reads few commits, and then double in size.
const minBatchRows, maxBatchRows = 8, 2048

type relation struct {
	def        *relationDef
	log        func() commitlog.Log
	access     func(ctx *fn.Context, tables []string) commitAccess
	descending bool
}

// newCommitsRelation returns system.commits. access gives the session's access to a commit to the
// named tables.
func newCommitsRelation(d *relationDef, log func() commitlog.Log, access func(ctx *fn.Context, tables []string) commitAccess) *plan.Virtual {
	r := relation{def: d, log: log, access: access}
	v := &plan.Virtual{Schema: d.Schema, Name: d.Name, OID: d.OID, Cols: d.Cols, Where: r.scan}
	v.Find, v.Finds = r.find, func(col int) bool { return col == d.Index["commit"] }
	v.Rows = func() int { return int(log().State.Head()) }
	v.Distinct = func(col int) int {
		if v.Finds(col) {
			return v.Rows()
		}
		return 0
	}
	v.Ordered = func(col int, descending bool) *plan.Virtual {
		if col != d.Index["commit"] && col != d.Index["committed_at"] {
			return nil
		}
		ordered, r := *v, relation{d, log, access, descending}
		ordered.Where, ordered.Find = r.scan, r.find
		return chargeScans(d, &ordered)
	}
	return v
}

// find implements plan.Virtual.Find. It looks up commits by number or by a single idempotency
// token, and returns nil if a scan is needed.
func (r relation) find(ctx *fn.Context, need []int, col int, keys *column.Vector) (*column.Batch, error) {
	log := r.log()
	var numbers []uint64
	switch {
	case col == r.def.Index["commit"] && keys.Type.IsInteger():
		for i := range keys.N {
			if v := keys.Value(i); !v.Null && v.I > 0 && uint64(v.I) <= log.State.Head() {
				numbers = append(numbers, uint64(v.I))
			}
		}
		slices.Sort(numbers)
		numbers = slices.Compact(numbers)
	case col == r.def.Index["token"] && keys.N == 1 && keys.Type == schema.Text:
		var ok bool
		if numbers, ok = log.WithToken(string(keys.Value(0).B)); !ok {
			return nil, nil
		}
	default:
		return nil, nil
	}
	if r.descending {
		slices.Reverse(numbers)
	}
	return r.rows(ctx, log, need, numbers)
}

// scan implements plan.Virtual.Where.
func (r relation) scan(ctx *fn.Context, need []int, filter plan.Expr) (func() (*column.Batch, error), error) {
	log := r.log()
	first, last := r.bounds(log, filter)
	next, size := r.candidates(log, filter), minBatchRows
	return func() (*column.Batch, error) {
		var numbers []uint64
		for len(numbers) < size && first <= last {
			n := next(first, last)
			switch {
			case n < first || n > last:
				last = 0
			case r.descending:
				numbers, last = append(numbers, n), n-1
			default:
				numbers, first = append(numbers, n), n+1
			}
		}
		if size = min(2*size, maxBatchRows); len(numbers) == 0 {
			return nil, nil
		}
		return r.rows(ctx, log, need, numbers)
	}, nil
}

// bounds returns an inclusive range of commit numbers that contains every commit that can match
// filter. first is at least 1.
func (r relation) bounds(log commitlog.Log, filter plan.Expr) (first, last uint64) {
	st := log.State
	from, to := filterBounds(filter, r.def.Index["commit"], schema.Int32, schema.Int64)
	since, until := filterBounds(filter, r.def.Index["committed_at"], schema.TimestampTZ)
	latest := st.CommitMicros(st.Head())
	return max(uint64(max(from, 1)), st.CommitAt(min(since, latest))), min(uint64(max(to, 0)), st.CommitAt(min(until, latest)))
}

// candidates returns a function that finds the next commit to examine in [first, last], in scan
// order. A result outside the range means that there is none. If filter has a predicate 'name' =
// ANY (tables), the function skips the commits of other tables.
func (r relation) candidates(log commitlog.Log, filter plan.Expr) func(first, last uint64) uint64 {
	t := r.filteredTable(log, filter)
	return func(first, last uint64) uint64 {
		switch {
		case t != nil && r.descending:
			return t.LastCommit(last)
		case t != nil:
			return t.NextCommit(first - 1)
		case r.descending:
			return last
		}
		return first
	}
}

func (r relation) filteredTable(log commitlog.Log, filter plan.Expr) *clusterview.Table {
	for _, cond := range plan.Conjuncts(filter) {
		call, ok := cond.(*plan.Call)
		if !ok || call.Fn.Name != plan.AnyPrefix+"=" {
			continue
		}
		name, isConst := call.Args[0].(*plan.Const)
		list, isColumn := call.Args[1].(*plan.ColRef)
		if !isConst || !isColumn || list.Index != r.def.Index["tables"] {
			continue
		}
		for _, t := range log.State.Tables {
			if t.Name == string(name.Value.B) && t.Def.Model().KeepsHistory() {
				return t
			}
		}
	}
	return nil
}

// rows returns the given commits, except those that the session may not see.
func (r relation) rows(ctx *fn.Context, log commitlog.Log, need []int, numbers []uint64) (*column.Batch, error) {
	needs := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(need, r.def.Index[name]) })
	}
	needsTime, needsRecord := needs("committed_at"), needs("token", "rows", "rollback_to", "hash", "removed_rows", "imported_at")
	// A commit's summary lists its tables, which determine whether the session may see the commit.
	// Read the summary even if no requested column needs it, unless the session may see all
	// commits.
	needsSummary := needs("author", "message", "tables") || r.access(ctx, nil) == accessNothing
	out := newRowset(r.def.Only(need), "commit", "committed_at", "parent", "author", "message", "token",
		"tables", "rows", "rollback_to", "hash", "removed_rows", "imported_at")
	for _, n := range numbers {
		var c *pb.Commit
		var s commitlog.Summary
		var micros int64
		var err error
		if needsRecord {
			c, err = log.Record(ctx, n)
			s = commitlog.Summarize(c)
		} else if needsSummary {
			s, err = log.Summary(ctx, n)
		}
		if err != nil {
			return nil, err
		}
		if needsTime {
			micros = log.State.CommitMicros(n)
		}
		tables, x := log.TableNames(s.Tables), totalsOf(c)
		access := r.access(ctx, tables)
		if access == accessNothing {
			continue
		}
		text := func(s string) any { return nullUnless(access == accessEverything && s != "", s) }
		rollback := nullUnless(x.rollback > 0, x.rollback)
		if x.rollback == clusterstate.RollbackToEmpty {
			rollback = 0
		}
		out.Add(n, micros, nullUnless(n > 1, n-1), text(s.Author), text(s.Message), text(c.GetToken()), tables,
			nullUnless(access >= accessCounts, x.rows), rollback, nullUnless(access == accessEverything, c.GetHash()),
			nullUnless(access >= accessCounts, x.removed), nullUnless(c.GetImportedMicros() != 0, c.GetImportedMicros()))
	}
	return out.Done(nil), ctx.Err()
}

func nullUnless[T any](known bool, v T) any {
	if !known {
		return nil
	}
	return v
}
