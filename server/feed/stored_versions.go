package feed

import (
	"fmt"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// storedVersions returns the open-ended version of each key as of a commit, by encoded key.
func (f *feeder) storedVersions(st *clusterview.State, commit uint64, keys *column.Batch) (map[string]version, error) {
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
	versions := map[string]version{}
	for row := range keys.N {
		versions[encodeKey(keys, row)] = version{}
	}
	var found feedPart
	return versions, f.query(st, leaf, func(b *column.Batch) {
		keys := rowblock.KeyColumns(f.table, b)
		for row := range b.N {
			key := encodeKey(keys, row)
			if _, wanted := versions[key]; wanted { // the filter also passes other combinations of the values
				found.appendRow(b, row)
				versions[key] = version{found.rows, found.n - 1}
			}
		}
	})
}

// lastDeleted returns the version that the stream's last committed row deleted, if any. It reads
// the table because the feeder may have restarted since that commit.
func (f *feeder) lastDeleted(st *clusterview.State) (version, error) {
	t := st.Tables[f.table.ID]
	commit := t.LastCommit(st.Head())
	for st.Commit(commit) != nil && !st.Commit(commit).Streamed {
		commit = t.LastCommit(commit - 1)
	}
	if st.Commit(commit) == nil || t.Bucket(0).RowsAt(commit-1) == t.Bucket(0).RowsAt(commit) { // BUCKETS: feed
		return version{}, nil
	}
	leaf, seq := f.selectAll(f.table.Schema), column.New(schema.Int64, 1)
	seq.Append(column.IntValue(schema.Int64, int64(t.Bucket(0).RowsAt(commit)-1))) // BUCKETS: feed
	leaf.Filter = &plan.In{Arg: &plan.ColRef{Index: len(leaf.Cols), Typ: schema.Int64}, List: seq}
	leaf.Cols = append(leaf.Cols, plan.LeafCol{Name: segment.SeqColumnName, Pseudo: segment.SeqColumnName, Type: schema.Int64})
	var key *column.Batch
	err := f.query(st, leaf, func(b *column.Batch) {
		if b.N > 0 && b.Cols[f.rules.op].Value(0).I == int64(schema.OpDelete) {
			key = rowblock.KeyColumns(f.table, b)
		}
	})
	if err != nil || key == nil {
		return version{}, err
	}
	versions, err := f.storedVersions(st, commit-1, key)
	return versions[encodeKey(key, 0)], err
}

// selectAll returns a leaf that reads the columns of s from the stored events.
func (f *feeder) selectAll(s *schema.Schema) *plan.Leaf {
	leaf := &plan.Leaf{Table: f.table, Limit: -1}
	for i, field := range s.Fields {
		leaf.Cols = append(leaf.Cols, plan.LeafCol{ID: field.ID, Name: field.Name, Type: field.Type})
		leaf.Output = append(leaf.Output, &plan.ColRef{Index: i, Name: field.Name, Typ: field.Type})
		leaf.Out = append(leaf.Out, plan.OutCol{Name: field.Name, Type: field.Type})
	}
	return leaf
}

// query runs a leaf on this server over all rows that st has committed. emit owns its batch.
func (f *feeder) query(st *clusterview.State, leaf *plan.Leaf, emit func(*column.Batch)) error {
	t := st.Tables[f.table.ID]
	if t == nil {
		return errSessionObsolete
	}
	fragment := &plan.Fragment{Leaf: leaf, NowMicros: time.Now().UnixMicro()}
	for _, seg := range t.Sorted() {
		if !clusterstate.Visible(seg) {
			continue
		}
		if fragment.Segments = append(fragment.Segments, seg.Name); seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			fragment.Consuming = append(fragment.Consuming, seg.Name)
			fragment.Seen = []plan.SnapshotMark{{Partition: clusterstate.WritePartition, Seq: t.Written()}}
		}
	}
	if _, err := f.svc.Execute(f.ctx, f.id, fragment, func(b *column.Batch) error { emit(b); return nil }); err != nil {
		return fmt.Errorf("could not read the values that change events omit: %w", err)
	}
	return nil
}
