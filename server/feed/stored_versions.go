package feed

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// storedVersions returns the latest row version of each key as of a cluster state. In a temporal table,
// that is the version whose valid time has no end. The map is keyed by encoded primary key.
func (f *feeder) storedVersions(st *clusterview.State, keys *column.Batch) (map[string]version, error) {
	buckets := rowblock.BucketsOfKeys(f.table, keys)
	results := make([][]*column.Batch, f.table.Buckets())
	var queries safego.Group
	queries.SetLimit(maxBucketQueries)
	for _, b := range slices.Compact(slices.Sorted(slices.Values(buckets))) {
		own := keys.Where(func(row int) bool { return buckets[row] == b })
		queries.Start(func() (err error) {
			results[b], err = f.bucketVersions(b, st, own)
			return err
		})
	}
	if err := queries.Wait(); err != nil {
		return nil, err
	}
	versions := map[string]version{}
	for _, rows := range slices.Concat(results...) {
		keys := rowblock.KeyColumns(f.table, rows)
		for row := range rows.N {
			versions[encodeKey(keys, row)] = version{rows, row}
		}
	}
	return versions, nil
}

// maxBucketQueries limits the concurrent queries of storedVersions.
const maxBucketQueries = 8

// bucketVersions reads the latest row versions of the given keys from one bucket.
func (f *feeder) bucketVersions(bucket schema.Bucket, st *clusterview.State, keys *column.Batch) (found []*column.Batch, err error) {
	leaf, keyNames := f.selectAll(f.table.Visible().Schema), f.table.Schema.PrimaryKey
	if x := f.table.Temporal(); x != nil {
		leaf.Temporal = &plan.Temporal{System: plan.TimeSpan{AsOf: true, From: int64(st.Head())}, Valid: plan.Always}
		if keyNames = x.Key; !x.SystemOnly() {
			leaf.Temporal.Valid = plan.TimeSpan{AsOf: true, From: math.MaxInt64 - 1}
		}
	}
	var conds []plan.Expr
	for i, name := range keyNames {
		values, seen := &column.Batch{N: keys.N, Cols: keys.Cols[i : i+1]}, map[string]bool{}
		distinct := values.Where(func(row int) bool {
			before := len(seen)
			seen[encodeKey(values, row)] = true
			return len(seen) > before
		})
		conds = append(conds, &plan.In{Arg: leaf.Output[f.table.Schema.Index(name)], List: distinct.Cols[0]})
	}
	leaf.Filter = plan.Conjoin(conds)
	wanted := map[string]bool{}
	for row := range keys.N {
		wanted[encodeKey(keys, row)] = true
	}
	err = f.query(leaf, bucket, st.Index, func(b *column.Batch) error {
		keys := rowblock.KeyColumns(f.table, b)
		// The filter tests each key column separately, so it also matches composite keys that were
		// not requested. Drop those rows.
		found = append(found, b.Where(func(row int) bool { return wanted[encodeKey(keys, row)] }))
		return nil
	})
	return found, err
}

// selectAll returns a scan plan that reads all columns of s.
func (f *feeder) selectAll(s *schema.Schema) *plan.Leaf {
	leaf := &plan.Leaf{Table: f.table, Limit: -1}
	for i, field := range s.Fields {
		leaf.Cols = append(leaf.Cols, plan.NewLeafCol(&field))
		leaf.Output = append(leaf.Output, &plan.ColRef{Index: i, Name: field.Name, Typ: field.Type})
		leaf.Out = append(leaf.Out, plan.OutCol{Name: field.Name, Type: field.Type})
	}
	return leaf
}
