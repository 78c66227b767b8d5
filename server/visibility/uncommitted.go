package visibility

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// uncommittedTTL is how long a transaction's rows stay cached after their last use.
const uncommittedTTL = time.Minute

const uncommittedSeq = schema.FirstUncommittedSeq

// Uncommitted caches the writes of open transactions as segments that only the writing transaction
// reads. An entry is keyed by the ID of its first block, and later blocks are appended to it. It is
// safe for concurrent use.
type Uncommitted struct {
	env    *instance.Env
	writes *writelog.Store

	mu sync.Mutex
	m  map[string]*uncommittedRows
}

// NewUncommitted returns an empty cache that reads staged blocks from writes.
func NewUncommitted(env *instance.Env, writes *writelog.Store) *Uncommitted {
	return &Uncommitted{env: env, writes: writes}
}

type uncommittedRows struct {
	mu   sync.Mutex // guards the fields below
	ids  []string
	ends []uint32 // cumulative row count at the end of each block
	live *mutable.Segment
	// fields describes the columns of the in-memory segment (live).
	fields []schema.Field
	used   time.Time // time of the last use, for eviction; guarded by the mutex of Uncommitted
}

// find returns the entry that starts with a block, creating it if necessary, and evicts expired
// entries.
func (u *Uncommitted) find(first string, now time.Time) *uncommittedRows {
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, r := range u.m {
		if now.Sub(r.used) > uncommittedTTL {
			delete(u.m, id)
		}
	}
	r := u.m[first]
	if r == nil {
		r = &uncommittedRows{}
		if u.m == nil {
			u.m = map[string]*uncommittedRows{}
		}
		u.m[first] = r
	}
	r.used = now
	return r
}

// isUncommitted reports whether a segment holds uncommitted rows of the query's own transaction.
func isUncommitted(seg segment.Segment) bool { return seg.Metadata().FirstSeq >= uncommittedSeq }

// Segments returns the rows that a fragment's transaction has written to the table, as one segment
// for each schema version and, in a temporal or upsert table, for each bucket. Sequence numbers continue
// from one schema version to the next, because they order the versions of a key and make ctid unique.
func (u *Uncommitted) Segments(ctx context.Context, f *plan.Fragment) (out []segment.Segment, err error) {
	layout := u.env.View.State().Tables[f.Leaf.Table.ID].LayoutAsOf(f.Fence.Index)
	for b, list := range u.blocksByBucket(f) {
		bucket := schema.Bucket(b)
		for firstSeq := uncommittedSeq + bucket.FirstSeq(); len(list) > 0; {
			n := 1
			for n < len(list) && list[n].SchemaVersion == list[0].SchemaVersion {
				n++
			}
			seg, err := u.buildSegment(ctx, f.Leaf.Table.ID, bucket.Partition(layout), firstSeq, list[:n], f.UncommittedDeletes)
			if err != nil {
				segstore.ReleaseAll(out)
				return nil, err
			}
			out, list = append(out, seg), list[n:]
			firstSeq += uint64(seg.NumDocs())
		}
	}
	return out, nil
}

// blocksByBucket groups the uncommitted blocks of a fragment's transaction by bucket. Only versioned
// tables are processed bucket by bucket, so the blocks of other tables all count as bucket 0.
func (u *Uncommitted) blocksByBucket(f *plan.Fragment) [][]plan.UncommittedBlock {
	t := u.env.View.State().Tables[f.Leaf.Table.ID]
	if t == nil || !t.Def.Model().Versioned() {
		return [][]plan.UncommittedBlock{f.UncommittedBlocks}
	}
	out := make([][]plan.UncommittedBlock, t.InLayout(t.LayoutAsOf(f.Fence.Index)).Def.Buckets())
	for _, b := range f.UncommittedBlocks {
		out[b.Bucket] = append(out[b.Bucket], b)
	}
	return out
}

func (u *Uncommitted) buildSegment(
	ctx context.Context, table, partition uint32, firstSeq uint64,
	blocks []plan.UncommittedBlock, deleted []plan.DeletedRows,
) (segment.Segment, error) {
	r := u.find(blocks[0].ID, time.Now())
	r.mu.Lock()
	defer r.mu.Unlock()
	known := len(r.ids) <= len(blocks) &&
		slices.EqualFunc(r.ids, blocks[:min(len(r.ids), len(blocks))],
			func(id string, b plan.UncommittedBlock) bool { return id == b.ID })
	if r.live == nil || !known { // first use, or ROLLBACK TO discarded cached blocks
		t := u.env.View.State().Tables[table]
		if t == nil || t.Def == nil {
			return nil, sqlerr.New(sqlerr.UndefinedTable, "could not read the transaction's uncommitted rows: the table is not known to this server")
		}
		def, err := uncommittedTable(t, &blocks[0])
		if err != nil {
			return nil, err
		}
		r.ids, r.ends = nil, nil
		if r.live, err = mutable.New(mutable.Config{
			Name:          clusterstate.UncommittedSegment(blocks[0].ID),
			Table:         def,
			Partition:     partition,
			FirstSeq:      firstSeq,
			CreatedMicros: time.Now().UnixMicro(),
		}); err != nil {
			return nil, err
		}
		r.fields = def.Schema.Fields
	}
	dec := writelog.Decoder{Fields: r.fields}
	missing := writeBlocks(blocks[len(r.ids):])
	for i, b := range missing {
		u.writes.Prefetch(slices.Values(missing[i:]))
		data, err := u.writes.Read(ctx, b)
		if err != nil {
			return nil, sqlerr.New(sqlerr.IOError, "could not read the transaction's uncommitted rows: %w", err)
		}
		runs, n, err := dec.DecodeBlock(data[:max(len(data)-int(b.RejectedBytes), 0)])
		if err != nil {
			return nil, err
		}
		if err := r.live.AppendRuns(n, runs); err != nil {
			return nil, err
		}
		if err := r.live.Commit(mutable.Commit{}); err != nil {
			return nil, err
		}
		r.ids, r.ends = append(r.ids, b.Id), append(r.ends, r.live.Rows())
	}
	return r.withoutDeleted(deleted)
}

// writeBlocks converts a fragment's blocks to the form in which they are read.
func writeBlocks(blocks []plan.UncommittedBlock) (out []*pb.WriteBlock) {
	for _, b := range blocks {
		at := &pb.BlockLocation{Object: b.Object, Offset: b.Offset, Bytes: b.StoredBytes, Crc: b.CRC}
		out = append(out, &pb.WriteBlock{Id: b.ID, Bytes: b.Bytes, Data: b.Data, Location: at})
	}
	return out
}

// uncommittedTable returns the definition that a block was written with, which may include the
// transaction's own DDL.
func uncommittedTable(t *clusterview.Table, b *plan.UncommittedBlock) (*schema.Table, error) {
	if len(b.Schema) == 0 {
		return t.At(b.SchemaVersion)
	}
	own := &schema.Schema{}
	if err := json.Unmarshal(b.Schema, own); err != nil {
		return nil, fmt.Errorf("could not decode the schema of table %q as altered by this transaction: %w", t.Name, err)
	}
	cfg := *t.Def.Config
	cfg.Indexing = cfg.Indexing.For(own)
	return schema.NewTable(t.Def.ID, t.Def.Version, t.Def.Name, t.Def.Type, own, &cfg), nil
}

// withoutDeleted returns the transaction's uncommitted rows, excluding any that the same
// transaction has since deleted.
func (r *uncommittedRows) withoutDeleted(deleted []plan.DeletedRows) (segment.Segment, error) {
	all := roaring.New()
	for _, d := range deleted {
		i := slices.Index(r.ids, d.Segment)
		if i < 0 {
			continue
		}
		rows, err := clusterstate.ParseDeleteBitmap(d.Rows)
		if err != nil {
			return nil, fmt.Errorf("could not read the transaction's uncommitted deletes: %w", err)
		}
		from := uint32(0)
		if i > 0 {
			from = r.ends[i-1]
		}
		all.Or(roaring.AddOffset(rows, from))
	}
	seg := r.live.Snapshot()
	if all.IsEmpty() {
		return seg, nil
	}
	return segment.MaskDeleted(seg, all, nil), nil
}
