package expiry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// MismatchError reports that stored data differs from what a commit in [First, Last] recorded.
type MismatchError struct {
	First, Last uint64
	Reason      string
}

func (e *MismatchError) Error() string {
	if e.First == e.Last {
		return fmt.Sprintf("commit %d: %s", e.First, e.Reason)
	}
	return fmt.Sprintf("one of commits %d to %d: %s", e.First, e.Last, e.Reason)
}

// MisplacedRowError reports that the row with sequence number Seq is stored in the wrong bucket.
type MisplacedRowError struct{ Seq uint64 }

func (e *MisplacedRowError) Error() string {
	return fmt.Sprintf("a row that belongs to bucket %d is stored in another bucket", schema.BucketOfSeq(e.Seq))
}

// RowVerifier compares the stored rows of one bucket of a temporal table with the digests in its
// commits.
type RowVerifier struct {
	Table  *pb.Table
	Bucket schema.Bucket
	// OnBlock, if set, receives each complete block that matches its digest.
	OnBlock func(commit, firstSeq uint64, block *pb.CommitBlock, rows *column.Batch) error
	// Verify sets these row counts. Verified rows match a digest, Removed rows were deleted by a
	// recorded removal, and Uncovered rows have no digest to check against.
	Verified, Removed, Uncovered uint64

	rows       digester
	head       uint64     // number of the last commit that verify has read
	incomplete []rowRange // commits that lack rows
}

// rowRange is the part of a commit that belongs to one bucket.
type rowRange struct {
	*pb.TableCommit
	commit uint64
}

// AddSegment adds the rows of a segment, which must stay open until Verify returns. It returns a
// *MisplacedRowError if the segment has a row of another bucket.
func (v *RowVerifier) AddSegment(seg segment.Segment) error {
	s := &seqIndex{seg: seg, removed: roaring.New()}
	v.rows.segs = append(v.rows.segs, s)
	if err := s.loadSeqs(); err != nil || seg.NumDocs() == 0 {
		return err
	}
	for _, r := range []row{s.at(0), s.at(seg.NumDocs() - 1)} {
		if schema.BucketOfSeq(r.seq) != v.Bucket {
			return &MisplacedRowError{r.seq}
		}
	}
	return nil
}

// Verify checks every commit of the bucket. It returns a *MismatchError if rows were changed, added
// or removed without a record.
func (v *RowVerifier) Verify(ctx context.Context, commits iter.Seq2[*pb.Commit, error]) error {
	var last rowRange
	err := v.verify(ctx, commits, math.MaxUint64, func(r rowRange) (bool, error) {
		last = r
		return true, v.checkAddedColumns(r.commit, r.SchemaVersion, r.FirstSeq, r.EndSeq)
	})
	if err != nil {
		return err
	}
	stored := uint64(0)
	for _, s := range v.rows.segs {
		stored += uint64(s.seg.NumDocs())
	}
	if stored != v.Verified+v.Uncovered {
		return v.mismatch(cmp.Or(last.commit, 1), cmp.Or(last.commit, v.head, 1), "include rows that no commit wrote")
	}
	return nil
}

// VerifyBeforeRemoval checks the stored rows against their commits' digests before rows are expired
// or erased. The removal recomputes the digests of the affected commits from the stored rows, so
// without this check it would record tampered rows as authentic. end, segs and gone are as in
// Digests.
func VerifyBeforeRemoval(
	ctx context.Context, t *pb.Table, commits iter.Seq2[*pb.Commit, error], end uint64,
	segs []segment.Segment, gone []*roaring.Bitmap,
) error {
	if !slices.ContainsFunc(gone, func(docs *roaring.Bitmap) bool { return !docs.IsEmpty() }) {
		return nil
	}
	v, after := RowVerifier{Table: t, Bucket: schema.BucketOfSeq(end)}, digester{}
	for i, seg := range segs {
		if err := v.AddSegment(seg); err != nil {
			return err
		}
		s := *v.rows.segs[i]
		s.removed = gone[i]
		after.segs = append(after.segs, &s)
	}
	return v.verify(ctx, commits, end, func(r rowRange) (bool, error) {
		to := min(r.EndSeq, end)
		return r.FirstSeq < to && (clusterstate.Moved(t, r.commit) || after.count(r.FirstSeq, to) != to-r.FirstSeq), nil
	})
}

// verify checks the commits for which selects returns true, ignoring rows with sequence numbers at
// or above end.
func (v *RowVerifier) verify(ctx context.Context, commits iter.Seq2[*pb.Commit, error], end uint64, selects func(rowRange) (bool, error)) error {
	// A removal is the record of rows that were expired or erased. Only the latest one is needed,
	// because it has digests of the remaining rows of all commits that have lost rows.
	var removal *pb.Removal
	defer func() { // a rewrite keeps the verifiers of all buckets
		v.incomplete, v.rows = nil, digester{segs: v.rows.segs}
	}()
	positions := clusterstate.NewRowPositions(v.Table)
	for c, err := range commits {
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		v.head = c.Number
		r := rowRange{clusterstate.StoredRange(v.Table, positions.Entries(c), v.Bucket), c.Number}
		if r.TableCommit == nil {
			continue
		}
		removal = cmp.Or(clusterstate.RemainderDigests(r.TableCommit), removal)
		selected, err := selects(r)
		if err == nil && selected {
			err = v.checkBlocks(ctx, r, end)
		}
		if err != nil {
			return err
		}
	}
	return v.checkRemainders(ctx, removal, end)
}

func (v *RowVerifier) mismatch(first, last uint64, what string) error {
	return &MismatchError{first, last, fmt.Sprintf("the stored rows of table %q %s", v.Table.Name, what)}
}

// useSchema makes v.rows read the columns of a schema version.
func (v *RowVerifier) useSchema(version uint32) (err error) {
	if v.rows.def == nil || v.rows.def.Schema.Version != version {
		v.rows.def, err = clusterstate.SharedTableAsOf(v.Table, version)
	}
	return err
}

// checkBlocks compares each row block of a commit with its recorded digest, unless rows of the
// block have been removed. It adds a commit with missing rows to v.incomplete, which
// checkRemainders verifies later.
func (v *RowVerifier) checkBlocks(ctx context.Context, r rowRange, end uint64) error {
	moved := clusterstate.Moved(v.Table, r.commit) // the commit's other rows are in other buckets
	if to := min(r.EndSeq, end); moved && r.FirstSeq < to || v.rows.count(r.FirstSeq, to) != to-r.FirstSeq {
		v.incomplete = append(v.incomplete, r)
	}
	from := r.FirstSeq
	for _, b := range r.Blocks {
		step := b.Rows
		if moved { // the block stands for the whole commit, and has no digest
			step = readRows
		}
		// Skipping the gaps keeps a forged row count from making the loop endless.
		for to := from + b.Rows; from < to; from = v.rows.firstIn(min(from+step, to), to) {
			if err := ctx.Err(); err != nil {
				return err
			}
			v.rows.gather(from, min(from+step, to))
			rows := v.rows.retained
			for i := 1; i < len(rows); i++ {
				if rows[i].seq == rows[i-1].seq {
					return v.mismatch(r.commit, r.commit, "include a duplicate")
				}
			}
			v.Verified += uint64(len(rows))
			if uint64(len(rows)) == b.Rows && !moved {
				if err := v.checkBlock(r, b, rows); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (v *RowVerifier) checkBlock(r rowRange, b *pb.CommitBlock, rows []row) error {
	if err := v.useSchema(b.SchemaVersion); err != nil {
		return err
	}
	batch, err := v.rows.read(rows)
	if err != nil && !errors.Is(err, errColumnType) {
		return fmt.Errorf("commit %d: %w", r.commit, err)
	}
	if err != nil || !rowblock.HasDigest(batch, b.Digest) {
		return v.mismatch(r.commit, r.commit, "do not match their digest")
	}
	first := rows[0].seq
	if b.SchemaVersion < r.SchemaVersion {
		err = v.checkAddedColumns(r.commit, b.SchemaVersion, first, first+b.Rows)
	}
	if err == nil && v.OnBlock != nil {
		err = v.OnBlock(r.commit, first, b, batch)
	}
	return err
}

// addedColumn is a column that did not exist when some rows were written.
type addedColumn struct {
	field *schema.Field // the latest definition
	// fills holds the value that such rows have in each schema version, which is usually NULL.
	fills []column.Value
}

func (c addedColumn) isFill(x column.Value) bool {
	return slices.ContainsFunc(c.fills, func(fill column.Value) bool { return x.Null == fill.Null && (x.Null || segment.Compare(x, fill) == 0) })
}

// columnsAddedAfter returns the columns that were added after a schema version, by ID.
func (v *RowVerifier) columnsAddedAfter(written uint32) (map[uint32]addedColumn, error) {
	if err := v.useSchema(written); err != nil {
		return nil, err
	}
	original, added := v.rows.def.Schema, map[uint32]addedColumn{}
	for version := v.Table.SchemaVersion; version > written; version-- {
		if err := v.useSchema(version); err != nil {
			return nil, err
		}
		for i := range v.rows.def.Schema.Fields {
			f := &v.rows.def.Schema.Fields[i]
			if original.IndexID(f.ID) >= 0 {
				continue
			}
			latest := cmp.Or(added[f.ID].field, f)
			fill, err := segment.MissingValue(f.Missing, latest.Type)
			if err != nil {
				return nil, err
			}
			added[f.ID] = addedColumn{latest, append(added[f.ID].fills, fill)}
		}
	}
	return added, nil
}

// checkAddedColumns checks the rows [from, end) of a commit in the columns that were added after the
// rows' schema version, which their digests do not cover.
func (v *RowVerifier) checkAddedColumns(commit uint64, version uint32, from, end uint64) error {
	added, err := v.columnsAddedAfter(version)
	if err != nil {
		return err
	}
	for ; from < end && len(added) > 0; from += readRows {
		v.rows.gather(from, min(from+readRows, end))
		for _, c := range added {
			filled := true
			err := v.rows.readInParts([]schema.Field{*c.field}, v.rows.retained, func(b *column.Batch, _ []row) error {
				for i := 0; i < b.N && filled; i++ {
					filled = c.isFill(b.Cols[0].Value(i))
				}
				return nil
			})
			if err != nil {
				return fmt.Errorf("commit %d: %w", commit, err)
			}
			if !filled {
				return v.mismatch(commit, commit, fmt.Sprintf("have a value in column %q, which did not exist when they were committed", c.field.Name))
			}
		}
	}
	return nil
}

// checkRemainders verifies the commits with missing rows against the digests that the latest
// removal recorded for their remaining rows. removal may be nil.
func (v *RowVerifier) checkRemainders(ctx context.Context, removal *pb.Removal, end uint64) error {
	const unrecorded, changed = "are incomplete, and no recorded erasure or expiry explains the missing rows",
		"do not match the digest recorded by the last erasure, expiry or rewrite"
	var rest []byte
	groups := removal.GetRemainders()
	sums, group := make([][]byte, len(groups)), 0
	for _, r := range v.incomplete {
		to := min(r.EndSeq, end)
		covered := max(r.FirstSeq, min(to, removal.GetEnd()))
		for group < len(groups) && groups[group].Last < r.commit {
			group++
		}
		if v.rows.count(covered, to) != to-covered || group == len(groups) || r.commit < groups[group].First {
			return v.mismatch(r.commit, r.commit, unrecorded)
		}
		if err := v.useSchema(r.SchemaVersion); err != nil {
			return err
		}
		sum, _, err := v.rows.commit(ctx, r.FirstSeq, covered)
		if err != nil {
			return fmt.Errorf("commit %d: %w", r.commit, err)
		}
		if !clusterstate.Moved(v.Table, r.commit) {
			v.Removed += covered - r.FirstSeq - v.rows.count(r.FirstSeq, covered)
		}
		v.countUncovered(r, covered)
		rest = rowblock.Join(rest, sum)
		sums[group] = joinRemainder(sums[group], r.commit, sum)
	}
	for i, g := range groups {
		if !bytes.Equal(sums[i], g.Digest) {
			return v.mismatch(g.First, g.Last, changed)
		}
	}
	if n := len(v.incomplete); n > 0 && !bytes.Equal(rest, removal.GetRest()) {
		return v.mismatch(v.incomplete[0].commit, v.incomplete[n-1].commit, changed)
	}
	return nil
}

// countUncovered corrects v.Verified and v.Uncovered for rows that no digest protects. A block's
// original digest no longer applies once rows are removed from it, and the digests recorded by the
// removal stop at sequence number covered. If such a block extends past covered, its later rows
// cannot be verified.
func (v *RowVerifier) countUncovered(r rowRange, covered uint64) {
	from := r.FirstSeq
	for _, b := range r.Blocks {
		to := from + b.Rows
		if from < covered && covered < to && v.rows.count(from, to) != b.Rows {
			n := v.rows.count(covered, to)
			v.Verified, v.Uncovered = v.Verified-n, v.Uncovered+n
		}
		from = to
	}
}

// maxRemainders limits the digests stored when rows are expired or erased. Normally each affected
// commit gets one digest of its remaining rows. Above the limit, consecutive commits share a
// digest.
const maxRemainders = 1024

// groupRemainders takes one digest of remaining rows per commit, and combines consecutive digests
// into at most maxRemainders groups, as stored in a pb.Removal.
func groupRemainders(commits []*pb.Remainder) []*pb.Remainder {
	g := RemainderGroups{Span: uint64(len(commits)+maxRemainders-1) / maxRemainders}
	for _, c := range commits {
		g.Add(c.First, c.Digest)
	}
	return g.Groups
}

// RemainderGroups combines the digests of the remaining rows of commits, Span commits at a time.
type RemainderGroups struct {
	Span   uint64
	Groups []*pb.Remainder
	added  uint64
}

// Add adds the digest of the next commit.
func (g *RemainderGroups) Add(commit uint64, digest []byte) {
	if g.added%g.Span == 0 {
		g.Groups = append(g.Groups, &pb.Remainder{First: commit})
	}
	g.added++
	last := g.Groups[len(g.Groups)-1]
	last.Last, last.Digest = commit, joinRemainder(last.Digest, commit, digest)
}

func joinRemainder(before []byte, commit uint64, digest []byte) []byte {
	var h clusterstate.HashInput
	h.Bytes(before)
	h.Number(commit)
	h.Bytes(digest)
	return h.Sum()
}
