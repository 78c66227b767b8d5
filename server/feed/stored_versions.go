package feed

import (
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// committedState returns a cluster state that includes the session's commits.
func (s *session) committedState() (*clusterview.State, error) {
	return s.env.View.WaitFor(s.ctx, func(st *clusterview.State) bool { return st.Index >= s.committedIndex.Load() })
}

// previousVersions returns the latest row version of each key before mb.parts, by encoded primary key.
func (f *feeder) previousVersions(mb *microBatch, keys *column.Batch) (map[string]version, error) {
	versions := map[string]version{}
	for row := range keys.N {
		versions[encodeKey(keys, row)] = version{}
	}
	var mu sync.Mutex
	keep := func(rows *column.Batch) {
		mu.Lock()
		defer mu.Unlock()
		f.updateVersions(versions, rows)
	}
	st, err := f.committedState()
	if err != nil {
		return nil, err
	}
	if !mb.truncates {
		mb.recordRead(st, keys)
	}
	buckets := rowblock.BucketsOfKeys(f.table, keys)
	var queries safego.Group
	queries.SetLimit(maxBucketQueries)
	for _, b := range slices.Compact(slices.Sorted(slices.Values(buckets))) {
		own := keys.Where(func(row int) bool { return buckets[row] == b })
		queries.Start(func() error {
			if !mb.truncates {
				if err := f.storedVersions(b, st, own, keep); err != nil {
					return err
				}
			}
			return mb.scanStaged(b, keep)
		})
	}
	return versions, queries.Wait()
}

// updateVersions applies rows to the keys that versions already has.
func (f *feeder) updateVersions(versions map[string]version, rows *column.Batch) {
	keys := rowblock.KeyColumns(f.table, rows)
	rows = rows.Where(func(row int) bool {
		_, wanted := versions[encodeKey(keys, row)]
		return wanted
	})
	keys = rowblock.KeyColumns(f.table, rows)
	for row := range rows.N {
		v := version{rows, row}
		if f.rules.op < len(rows.Cols) && f.rules.deletes(rows, row) { // the rows of a query have no operation
			v = version{}
		}
		versions[encodeKey(keys, row)] = v
	}
}

// maxBucketQueries limits the concurrent queries of previousVersions.
const maxBucketQueries = 8

// storedVersions visits the latest row versions of at least the given keys in one bucket. In a temporal table,
// those are the versions whose valid time has no end.
func (f *feeder) storedVersions(bucket schema.Bucket, st *clusterview.State, keys *column.Batch, visit func(*column.Batch)) error {
	leaf, keyNames := f.selectColumns(f.table.Visible().Schema.Fields), f.table.Schema.PrimaryKey
	if x := f.table.Temporal(); x != nil {
		leaf.Temporal = &plan.Temporal{System: plan.TimeSpan{AsOf: true, From: int64(st.Head())}, Valid: plan.Always}
		if keyNames = x.Key; !x.SystemOnly() {
			leaf.Temporal.Valid = plan.TimeSpan{AsOf: true, From: math.MaxInt64 - 1}
		}
	}
	var outputs []int
	for _, name := range keyNames {
		outputs = append(outputs, f.table.Schema.Index(name))
	}
	restrict(leaf, outputs, keys)
	return f.query(leaf, bucket, st.Index, func(rows *column.Batch) error {
		visit(rows)
		return nil
	})
}

// restrict filters the given outputs of leaf by the columns of allowed. The filter tests each column separately,
// so it also matches other combinations of their values.
func restrict(leaf *plan.Leaf, outputs []int, allowed *column.Batch) {
	var conds []plan.Expr
	for i, output := range outputs {
		values, seen := &column.Batch{N: allowed.N, Cols: allowed.Cols[i : i+1]}, map[string]bool{}
		distinct := values.Where(func(row int) bool { return addNew(seen, encodeKey(values, row)) })
		conds = append(conds, &plan.In{Arg: leaf.Output[output], List: distinct.Cols[0]})
	}
	leaf.Filter = plan.Conjoin(conds)
}

// addNew adds a key to a set, and reports whether it was missing.
func addNew(set map[string]bool, key string) bool {
	before := len(set)
	set[key] = true
	return len(set) > before
}

// selectColumns returns a scan plan that reads the given columns.
func (f *feeder) selectColumns(fields []schema.Field) *plan.Leaf {
	leaf := &plan.Leaf{Table: f.table, Limit: -1}
	for i, field := range fields {
		leaf.Cols = append(leaf.Cols, plan.NewLeafCol(&field))
		leaf.Output = append(leaf.Output, &plan.ColRef{Index: i, Name: field.Name, Typ: field.Type})
		leaf.Out = append(leaf.Out, plan.OutCol{Name: field.Name, Type: field.Type})
	}
	return leaf
}
