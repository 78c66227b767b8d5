package rebucket

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/expiry"
)

// maxRemainders limits the digests that one call of CopyHistory adds for all buckets together. They end
// up in a commit, whose size must not depend on the length of the history.
const maxRemainders = 1024

// CopyHistory copies the rows of a temporal table's commits, which follow the commit after, up to
// which w.Buckets is complete. The rows of commits before the Writer's layout go to the buckets of their keys, and
// get new digests, so the caller must have verified them. The other rows go where they were written.
func (w *Writer) CopyHistory(ctx context.Context, rows *expiry.TableRows, commits iter.Seq2[*pb.Commit, error], after uint64) error {
	w.start()
	span := (max(clusterstate.CurrentLayout(w.Table).GetCommit(), after)-after)*uint64(len(w.Buckets))/maxRemainders + 1
	h := historyCopy{Writer: w, rows: rows, remainders: slices.Repeat([]expiry.RemainderGroups{{Span: span}}, len(w.Buckets))}
	positions, end := clusterstate.NewRowPositions(w.Table), uint64(0)
	positions.SkipTo(w.Buckets[0].End)
	for c, err := range commits {
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		entries := positions.Entries(c)
		if len(entries) == 0 {
			continue
		}
		if last := entries[len(entries)-1]; clusterstate.Moved(w.Table, c.Number) {
			end = last.Position + last.Rows()
		}
		w.micros = c.TimeMicros
		if err := h.copyCommit(entries); err != nil {
			return fmt.Errorf("commit %d: %w", c.Number, err)
		}
	}
	for b := range w.Buckets {
		w.Buckets[b].Remainders = append(w.Buckets[b].Remainders, h.remainders[b].Groups...)
		if err := w.extendTo(schema.Bucket(b), end); err != nil {
			return err
		}
	}
	return w.flushAll()
}

// extendTo makes the segments of a bucket cover all positions before end.
func (w *Writer) extendTo(b schema.Bucket, end uint64) (err error) {
	if w.Buckets[b].End >= b.FirstSeq()+end {
		return nil
	}
	if w.open[b] == nil {
		_, err = w.segmentFor(b, w.Table.SchemaVersion)
	}
	w.Buckets[b].End = b.FirstSeq() + end
	return err
}

// historyCopy is the state of CopyHistory. Its slices are indexed by bucket.
type historyCopy struct {
	*Writer
	rows       *expiry.TableRows
	remainders []expiry.RemainderGroups
	digests    []rowblock.RemainderDigest // of the current commit
}

func (h *historyCopy) copyCommit(entries []clusterstate.Entry) error {
	if !slices.ContainsFunc(entries, func(e clusterstate.Entry) bool { return e.Rows() > 0 }) {
		return nil
	}
	h.digests = slices.Repeat([]rowblock.RemainderDigest{{First: entries[0].Position}}, len(h.Buckets))
	for _, e := range entries {
		offset := uint64(0)
		for _, block := range e.Blocks {
			for done := uint64(0); done < block.Rows; done += batchRows {
				if err := h.copyRows(e, offset+done, min(batchRows, block.Rows-done), block.SchemaVersion); err != nil {
					return err
				}
			}
			offset += block.Rows
		}
	}
	for b := range h.Buckets {
		sum := h.digests[b].Sum()
		h.Buckets[b].Rest = rowblock.Join(h.Buckets[b].Rest, sum)
		h.remainders[b].Add(entries[0].Commit, sum)
	}
	return nil
}

// copyRows copies what is left of the n rows of e that start at offset, which were written with the given
// schema version.
func (h *historyCopy) copyRows(e clusterstate.Entry, offset, n uint64, version uint32) error {
	rows, offsets, err := h.rows.Read(e, offset, n, version)
	if err != nil || rows.N == 0 {
		return err
	}
	if !clusterstate.Moved(h.Table, e.Commit) {
		seqs := make([]int64, rows.N)
		for i := range seqs {
			seqs[i] = int64(e.FirstSeq + offsets[i])
		}
		return h.add(schema.BucketOfSeq(e.FirstSeq), version, rows, seqs)
	}
	digested := rows
	if version != e.SchemaVersion { // the commit has changed the columns after writing these rows
		if digested, _, err = h.rows.Read(e, offset, n, e.SchemaVersion); err != nil {
			return err
		}
	}
	parts, err := h.split(rows, version)
	if err != nil {
		return err
	}
	for b, part := range parts {
		if len(part) == 0 {
			continue
		}
		position := func(i int) uint64 { return e.Position + offsets[part[i]] }
		seqs := make([]int64, len(part))
		for i := range seqs {
			seqs[i] = int64(schema.Bucket(b).FirstSeq() + position(i))
		}
		own := take(rows, part)
		if err := h.add(schema.Bucket(b), version, own, seqs); err != nil {
			return err
		}
		if digested != rows {
			own = take(digested, part)
		}
		h.digests[b].Add(own, position)
	}
	return nil
}
