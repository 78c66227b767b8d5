package verify

import (
	"context"
	"math"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/server/expiry"
	"github.com/alluviumdb/alluvium/server/rebucket"
)

// checkLayouts checks that each layout starts where the commits before it have ended. Queries derive
// the rows of those commits from that position.
func (t *tableCheck) checkLayouts() error {
	layouts, positions := clusterstate.Layouts(t.table), clusterstate.NewRowPositions(t.table)
	for _, c := range t.commits {
		entries := positions.Entries(c)
		if !slices.ContainsFunc(entries, func(e clusterstate.Entry) bool { return e.Rewrite != nil }) {
			continue
		}
		layouts = layouts[1:]
		valid := len(layouts) > 0 && layouts[0].Commit == c.Number && layouts[0].Index <= c.Index && int(layouts[0].Buckets) == len(entries)
		for b, e := range entries {
			valid = valid && e.Position == layouts[0].Position && e.FirstSeq == schema.Bucket(b).FirstSeq()+e.Position && e.Rewrite.GetEnd() == e.EndSeq
		}
		if !valid {
			return forged(c.Number, "the new layout of table %q does not continue its earlier commits", t.table.Name)
		}
	}
	if len(layouts) > 1 {
		return forged(t.definedBy[t.table.Id], "table %q has a layout that no commit has introduced", t.table.Name)
	}
	if clusterstate.LayoutID(t.table) > 0 && t.st.Partition(t.table.Id, schema.WritePartition) == nil {
		return forged(t.definedBy[t.table.Id], "table %q lacks the record of its first partition, without which servers cannot read it", t.table.Name)
	}
	return nil
}

// checkRewrittenBuckets is checkBuckets for a table that has changed its layout. It opens all buckets
// together, because they share the rows of the earlier blocks.
func (t *tableCheck) checkRewrittenBuckets(ctx context.Context, buckets []*bucketCheck) error {
	var verifiers []*expiry.RowVerifier
	for _, b := range buckets {
		if err := b.load(ctx); err != nil {
			return err
		}
		verifiers = append(verifiers, &b.rows)
	}
	rows := expiry.NewTableRows(verifiers)
	removed, err := rows.VerifyMoved(ctx, clusterstate.AllCommits(nil, slices.Values(t.commits), nil))
	if err != nil {
		return err
	}
	verifiers[0].Removed += removed
	for _, b := range buckets {
		if err := b.verify(ctx); err != nil {
			return err
		}
	}
	if t.report.Receipt == nil {
		return nil
	}
	return t.rebuildForReceipt(ctx, rows)
}

// receiptLayout returns a table with the layout that it had when the receipt was issued, and the commit
// that replaced that layout, or math.MaxUint64.
func (v *verifier) receiptLayout(t *pb.Table) (_ *pb.Table, replacedBy uint64, err error) {
	for i, l := range t.Layouts {
		if i > 0 && l.Commit > v.report.Receipt.Head {
			t, err = clusterstate.WithLayout(t, t.Layouts[i-1])
			return t, l.Commit, err
		}
	}
	return t, math.MaxUint64, nil
}

// rebuildForReceipt gives the temporary node the verified rows in the layout of the receipt, because a
// result can depend on the order of rows and on their sequence numbers. It computes the bucket of each
// moved row, so the result does not depend on where a rewrite has put it.
func (t *tableCheck) rebuildForReceipt(ctx context.Context, rows *expiry.TableRows) error {
	table, replacedBy, err := t.receiptLayout(t.table)
	if err != nil {
		return err
	}
	then := &tableCheck{verifier: t.verifier, table: table, namePrefix: "receipt_"}
	var buckets []*bucketCheck
	var ends []uint64
	for id := range clusterstate.Buckets(table) {
		b := &bucketCheck{tableCheck: then, rows: expiry.RowVerifier{Table: table, Bucket: id}}
		defer b.close()
		buckets, ends = append(buckets, b), append(ends, id.FirstSeq())
	}
	w := rebucket.Writer{
		Table: table, MaxBytes: t.MemoryBytes / columnMemoryDivisor,
		Config: func(seg *pb.Segment, _ *segment.Metadata) (build.Config, error) {
			def, err := clusterstate.DecodeTableAt(table, seg.SchemaVersion)
			_, cfg := buckets[schema.BucketOfSeq(seg.FirstSeq)].buildConfig(def, seg.FirstSeq)
			return cfg, err
		},
		Store: func(rows *build.Builder, cfg build.Config, seg *pb.Segment) error {
			b := buckets[schema.BucketOfSeq(seg.FirstSeq)]
			path, _ := b.buildConfig(cfg.Table, seg.FirstSeq)
			built, err := rows.Write(ctx, vfs.OS, path)
			if err == nil {
				_, err = b.addRebuilt(path, built)
			}
			return err
		},
	}
	commits := t.commits[:sort.Search(len(t.commits), func(i int) bool { return t.commits[i].Number >= replacedBy })]
	if err := w.CopyHistory(ctx, rows, clusterstate.AllCommits(nil, slices.Values(commits), nil), 0); err != nil {
		return err
	}
	for number, tc := range t.ownCommits {
		if b := int(schema.BucketOfSeq(tc.FirstSeq)); number < replacedBy && b < len(ends) {
			ends[b] = tc.EndSeq
		}
	}
	for i, b := range buckets {
		b.recordRebuilt(ends[i])
	}
	if clusterstate.LayoutID(table) > 0 { // servers read the writes of a table only if it has this partition
		first := &pb.Partition{TableId: table.Id, Id: schema.WritePartition, Opened: true, Done: true}
		t.verified = append(t.verified, &pb.Change{Entity: &pb.Change_Partition{Partition: first}})
	}
	return nil
}
