package feed

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/writelog"
)

const (
	// minBlockRows is the row count at which a partition reader encodes a bucket's rows as their own block.
	minBlockRows = 8 << 10
	// maxBlockBytes is the size above which a block is split, which bounds the memory of its readers.
	maxBlockBytes = 16 << 20
)

// encodedBlock is a block of rows that has not been staged yet.
type encodedBlock struct {
	bucket    schema.Bucket
	data      []byte
	digest    []byte
	rows      int
	sumDrift  uint64
	keyHashes []uint32 // distinct hashes of the rows' primary keys, or empty; see pb.WriteBlock.KeyHashes
}

func newFeedID() string {
	var id [9]byte
	rand.Read(id[:]) // never fails (crypto/rand)
	return "feed-" + hex.EncodeToString(id[:])
}

// bucketRows holds the rows of a feedPart that belong to one bucket. If there are only a few, they
// stay unencoded so that they can share a block with rows from other parts.
type bucketRows struct {
	rows   rowblock.Runs
	blocks []*encodedBlock
}

// encodeRows encodes rows as one or more blocks.
func encodeRows(t *schema.Table, rows rowblock.Runs) ([]*encodedBlock, error) {
	n := rows.Len()
	data, err := rowblock.AppendRuns(nil, n, rows)
	if err != nil {
		return nil, err
	}
	if len(data) <= maxBlockBytes || n == 1 {
		return []*encodedBlock{{data: data, digest: rowblock.DigestRuns(n, rows), rows: n, sumDrift: rowblock.SumDrift(t, rows)}}, nil
	}
	flat := flatten(rows, n)
	first, err := encodeRows(t, rowblock.RunsOf(flat.Slice(0, n/2)))
	if err != nil {
		return nil, err
	}
	rest, err := encodeRows(t, rowblock.RunsOf(flat.Slice(n/2, n)))
	return append(first, rest...), err
}

// setRows stores n decoded rows in p, split by the hash buckets of t. It copies or encodes the
// rows, because they point into the decoder's buffers.
func (p *feedPart) setRows(t *schema.Table, rows rowblock.Runs, n int) (err error) {
	if p.n = n; n == 0 {
		return nil
	}
	split := []rowblock.Runs{rows}
	if t.Buckets() > 1 {
		split = rowblock.SplitRunsByKey(t, rows)
	} else if n < minBlockRows {
		split[0] = rowblock.Concat(rows)
	}
	p.buckets = make([]bucketRows, len(split))
	for b, rows := range split {
		if rows.Len() < minBlockRows {
			p.buckets[b].rows = rows
		} else if p.buckets[b].blocks, err = encodeRows(t, rows); err != nil {
			return err
		}
	}
	return nil
}

// flatten copies n rows into a new batch.
func flatten(rows []column.Encoded, n int) *column.Batch {
	out := &column.Batch{N: n, Cols: make([]*column.Vector, len(rows))}
	for i := range rows {
		out.Cols[i] = column.New(rows[i].Values.Type, n)
		rows[i].AppendTo(out.Cols[i])
	}
	return out
}

// stage encodes parts as blocks, in row order, and starts to upload them. If mayInline is true,
// small blocks may be inlined in the commit instead.
func (f *feeder) stage(parts []*feedPart, rejected writelog.RejectedRecords, mayInline bool) ([]*pb.WriteBlock, error) {
	list, err := f.encodeParts(parts)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	var tail []byte
	if rejected.Count > 0 {
		if tail, err = json.Marshal(rejected); err != nil {
			return nil, err
		}
		last := list[len(list)-1]
		last.data = append(last.data, tail...)
	}
	out, size := make([]*pb.WriteBlock, len(list)), 0
	for i, x := range list {
		out[i] = &pb.WriteBlock{
			Id:            clusterstate.BlockID(f.id, f.blockCount.Add(1)),
			TableId:       f.table.ID,
			Bucket:        uint32(x.bucket),
			Rows:          uint64(x.rows),
			Bytes:         uint64(len(x.data)),
			SchemaVersion: f.table.Schema.Version,
			Digest:        x.digest,
			KeyHashes:     x.keyHashes,
			SumDrift:      x.sumDrift,
			Streamed:      true,
		}
		size += len(x.data)
	}
	out[len(out)-1].RejectedBytes = uint32(len(tail))
	if mayInline && size <= clusterstate.MaxInlineBlockBytes && f.svc.inline.HasCapacity(f.env.View.State(), f.table.ID) {
		for i, x := range list {
			out[i].Data = x.data
		}
		return out, nil
	}
	for i, x := range list {
		if err := f.retryUpload(func() error { return f.svc.uploader.Add(f.ctx, f.table.Config.Encryption.Key, out[i], x.data) }); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// encodeParts returns the blocks of parts, ordered by bucket and then by row.
func (f *feeder) encodeParts(parts []*feedPart) ([]*encodedBlock, error) {
	rows := 0
	for _, p := range parts {
		if rows += p.n; p.rows == nil {
			continue
		}
		if err := p.setRows(f.table, rowblock.RunsOf(p.rows), p.n); err != nil {
			return nil, err
		}
	}
	hashKeys := f.table.Model().KeepsHistory() && rows <= clusterstate.MaxCommitKeys
	byBucket := make([][]*encodedBlock, f.table.Buckets())
	var encoders safego.Group
	encoders.SetLimit(resource.Cores())
	for b := range f.table.Buckets() {
		encoders.Start(func() (err error) {
			byBucket[b], err = coalesce(f.table, parts, b, hashKeys)
			for _, block := range byBucket[b] {
				block.bucket = b
			}
			return err
		})
	}
	err := encoders.Wait()
	return slices.Concat(byBucket...), err
}

// coalesce returns, as encoded blocks, the rows in parts that belong to one hash bucket. Existing
// blocks are reused, and the unencoded rows of consecutive parts are encoded together.
func coalesce(t *schema.Table, parts []*feedPart, bucket schema.Bucket, hashKeys bool) (out []*encodedBlock, err error) {
	var pending []rowblock.Runs
	flush := func() error {
		if len(pending) == 0 {
			return nil
		}
		rows := pending[0]
		if len(pending) > 1 {
			rows = rowblock.Concat(pending...)
		}
		list, err := encodeRows(t, rows)
		if len(list) == 1 && hashKeys {
			list[0].keyHashes = rowblock.KeyHashes(rowblock.KeyColumns(t, flatten(rows, rows.Len())), clusterstate.MaxCommitKeys)
		}
		out, pending = append(out, list...), nil
		return err
	}
	for _, p := range parts {
		if p.n == 0 {
			continue
		}
		switch x := p.buckets[bucket]; {
		case x.rows != nil:
			pending = append(pending, x.rows)
		case x.blocks != nil:
			if err := flush(); err != nil {
				return nil, err
			}
			out = append(out, x.blocks...)
		}
	}
	err = flush()
	return out, err
}

// commitAuthor returns the author that is recorded for a stream's commits.
func commitAuthor(t *schema.Table) string {
	return t.Config.Stream.Kind + ":" + cmp.Or(boundaryTopic(t), t.Config.Stream.Topic)
}
