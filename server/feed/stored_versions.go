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
	"github.com/alluviumdb/alluvium/segment"
)

// storedVersions returns the latest row version of each key as of a commit, that is, the version
// whose valid time has no end. The map is keyed by encoded primary key.
func (f *feeder) storedVersions(commit uint64, keys *column.Batch) (map[string]version, error) {
	buckets := rowblock.BucketsOf(keys, f.table.Buckets())
	results := make([][]*column.Batch, f.table.Buckets())
	var queries safego.Group
	queries.SetLimit(maxBucketQueries)
	for _, b := range slices.Compact(slices.Sorted(slices.Values(buckets))) {
		own := keys.Where(func(row int) bool { return buckets[row] == b })
		queries.Start(func() (err error) {
			results[b], err = f.bucketVersions(b, commit, own)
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

// bucketVersions reads the open-ended row versions of the given keys from one bucket, as of a
// commit.
func (f *feeder) bucketVersions(bucket schema.Bucket, commit uint64, keys *column.Batch) (found []*column.Batch, err error) {
	leaf := f.selectAll(f.table.Visible().Schema)
	leaf.Temporal = &plan.Temporal{System: plan.TimeSpan{AsOf: true, From: int64(commit)}, Valid: plan.Always}
	if !f.table.Temporal().SystemOnly() {
		leaf.Temporal.Valid = plan.TimeSpan{AsOf: true, From: math.MaxInt64 - 1}
	}
	var conds []plan.Expr
	for i, name := range f.table.Temporal().Key {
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
	err = f.query(leaf, bucket, commit, func(b *column.Batch) error {
		keys := rowblock.KeyColumns(f.table, b)
		// The filter tests each key column separately, so it also matches composite keys that were
		// not requested. Drop those rows.
		found = append(found, b.Where(func(row int) bool { return wanted[encodeKey(keys, row)] }))
		return nil
	})
	return found, err
}

// lastDeleted checks whether the last change event committed from the stream was a delete, and if
// so returns the row version that it deleted. It queries the table because this ingestion session
// may have started after that commit.
func (f *feeder) lastDeleted(st *clusterview.State) (version, error) {
	t := st.Tables[f.table.ID]
	if len(streamPositions(t)) == 0 {
		return version{}, errSessionObsolete
	}
	// Only a primary key change that omits values leads here, and such an event is accepted only
	// from a stream with one partition; see needsTotalOrder.
	bucket := t.Bucket(schema.Bucket(streamPositions(t)[0].LastRowBucket))
	commit := t.LastCommit(st.Head())
	for st.Commit(commit) != nil && !st.Commit(commit).Streamed {
		commit = t.LastCommit(commit - 1)
	}
	if st.Commit(commit) == nil || bucket.RowsAt(commit-1) == bucket.RowsAt(commit) {
		return version{}, nil
	}
	leaf, seq := f.selectAll(f.table.Schema), column.New(schema.Int64, 1)
	seq.Append(column.IntValue(schema.Int64, int64(bucket.RowsAt(commit)-1)))
	leaf.Filter = &plan.In{Arg: &plan.ColRef{Index: len(leaf.Cols), Typ: schema.Int64}, List: seq}
	leaf.Cols = append(leaf.Cols, plan.LeafCol{Name: segment.SeqColumnName, Pseudo: segment.SeqColumnName, Type: schema.Int64})
	var key *column.Batch
	err := f.query(leaf, bucket.ID, commit, func(b *column.Batch) error {
		if b.N > 0 && b.Cols[f.rules.op].Value(0).I == int64(schema.OpDelete) {
			key = rowblock.KeyColumns(f.table, b)
		}
		return nil
	})
	if err != nil || key == nil {
		return version{}, err
	}
	versions, err := f.storedVersions(commit-1, key)
	return versions[encodeKey(key, 0)], err
}

// selectAll returns a scan plan that reads all columns of s from the temporal table's stored
// events.
func (f *feeder) selectAll(s *schema.Schema) *plan.Leaf {
	leaf := &plan.Leaf{Table: f.table, Limit: -1}
	for i, field := range s.Fields {
		leaf.Cols = append(leaf.Cols, plan.LeafCol{ID: field.ID, Name: field.Name, Type: field.Type})
		leaf.Output = append(leaf.Output, &plan.ColRef{Index: i, Name: field.Name, Typ: field.Type})
		leaf.Out = append(leaf.Out, plan.OutCol{Name: field.Name, Type: field.Type})
	}
	return leaf
}
