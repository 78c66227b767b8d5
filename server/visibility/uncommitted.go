package visibility

import (
	"cmp"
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
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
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
// reads. An entry is keyed by the ID of its first block, and later blocks are appended to it. Its
// memory counts toward its user's part of the pool, which can evict it. It is safe for concurrent use.
type Uncommitted struct {
	env    *instance.Env
	writes *writelog.Store

	mu sync.Mutex
	m  map[string]*uncommittedRows
}

// NewUncommitted returns an empty cache that reads staged blocks from writes.
func NewUncommitted(env *instance.Env, writes *writelog.Store) *Uncommitted {
	return &Uncommitted{env: env, writes: writes, m: map[string]*uncommittedRows{}}
}

type uncommittedRows struct {
	mu   sync.Mutex // guards the fields below
	ids  []string
	ends []uint32 // cumulative row count at the end of each block
	live *mutable.Segment
	// fields describes the columns of the in-memory segment (live).
	fields []schema.Field
	// definitionBytes is the size of the definition of live if it was decoded for this entry, and otherwise 0.
	definitionBytes int64
	memory          resource.Reservation

	// The mutex of Uncommitted guards the remaining fields.
	readers map[*uncommittedReader]struct{}
	expiry  *time.Timer // runs while there are no readers
	evicted bool        // the account is closed when the last reader leaves
}

// uncommittedReader is a fragment that uses entries of the cache.
type uncommittedReader struct {
	user    string
	cancel  func(error)
	entries map[string]*uncommittedRows
	blocks  []plan.UncommittedBlock  // all blocks of the fragment
	altered map[uint32]*schema.Table // the definitions that have been decoded from blocks, by schema version
}

// acquire returns the entry that starts with a block, creating it if necessary.
func (u *Uncommitted) acquire(first string, reader *uncommittedReader) *uncommittedRows {
	u.mu.Lock()
	defer u.mu.Unlock()
	r := u.m[first]
	if r == nil {
		r = &uncommittedRows{readers: map[*uncommittedReader]struct{}{}}
		r.memory.Account = u.env.Memory.OpenFor(context.Background(), reader.user, 0, func(why error) { u.evict(first, r, why) })
		r.expiry = time.AfterFunc(uncommittedTTL, func() { u.evict(first, r, nil) })
		u.m[first] = r
	}
	r.expiry.Stop()
	r.readers[reader], reader.entries[first] = struct{}{}, r
	return r
}

// release undoes all calls of acquire for a reader.
func (u *Uncommitted) release(reader *uncommittedReader) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range reader.entries {
		switch delete(r.readers, reader); {
		case len(r.readers) > 0:
		case r.evicted:
			r.memory.Account.Close()
		default:
			r.expiry.Reset(uncommittedTTL)
		}
	}
}

// evict removes an entry from the cache. If why is not nil, it also cancels the entry's readers, so that they
// free its memory.
func (u *Uncommitted) evict(first string, r *uncommittedRows, why error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !r.evicted {
		r.evicted = true
		r.expiry.Stop()
		delete(u.m, first)
	}
	if len(r.readers) == 0 {
		r.memory.Account.Close()
	}
	for reader := range r.readers {
		if why != nil {
			reader.cancel(why)
		}
	}
}

// isUncommitted reports whether a segment holds uncommitted rows of the query's own transaction.
func isUncommitted(seg segment.Segment) bool { return seg.Metadata().FirstSeq >= uncommittedSeq }

// Segments returns the rows that a fragment's transaction has written to the table, as one segment
// for each schema version and, in a temporal or upsert table, for each bucket. Sequence numbers continue
// from one schema version to the next, because they order the versions of a key and make ctid unique.
//
// cancel must end the fragment. Even after an error, the caller must call done once it no longer uses the segments.
func (u *Uncommitted) Segments(ctx context.Context, cancel func(error), f *plan.Fragment) (out []segment.Segment, done func(), err error) {
	reader := &uncommittedReader{user: f.User, cancel: cancel, entries: map[string]*uncommittedRows{},
		blocks: f.UncommittedBlocks, altered: map[uint32]*schema.Table{}}
	done = func() { u.release(reader) }
	layout := u.env.View.State().Tables[f.Leaf.Table.ID].LayoutAsOf(f.Fence.Index)
	for b, list := range u.blocksByBucket(f) {
		bucket := schema.Bucket(b)
		for firstSeq := uncommittedSeq + bucket.FirstSeq(); len(list) > 0; {
			n := 1
			for n < len(list) && list[n].SchemaVersion == list[0].SchemaVersion {
				n++
			}
			seg, err := u.buildSegment(ctx, reader, f.Leaf.Table.ID, bucket.Partition(layout), firstSeq, list[:n], f.UncommittedDeletes)
			if err != nil {
				segstore.ReleaseAll(out)
				return nil, done, err
			}
			out, list = append(out, seg), list[n:]
			firstSeq += uint64(seg.NumDocs())
		}
	}
	return out, done, nil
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
	ctx context.Context, reader *uncommittedReader, table, partition uint32, firstSeq uint64,
	blocks []plan.UncommittedBlock, deleted []plan.DeletedRows,
) (segment.Segment, error) {
	r := u.acquire(blocks[0].ID, reader)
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
		decodedBefore := reader.altered[blocks[0].SchemaVersion] != nil
		def, err := reader.definition(t, blocks[0].SchemaVersion)
		if err != nil {
			return nil, err
		}
		r.ids, r.ends, r.definitionBytes = nil, nil, 0
		if def != t.Def && !decodedBefore {
			r.definitionBytes = def.Bytes()
		}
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
	// reserve covers the rows so far and n more bytes. Rows that do not fit are of no use to the next statement.
	reserve := func(n int64) error {
		err := r.memory.Set(r.live.Bytes() + r.live.OverheadBytes() + r.definitionBytes + n)
		if err != nil {
			u.evict(blocks[0].ID, r, nil)
		}
		return err
	}
	dec := writelog.Decoder{Fields: r.fields}
	missing := writeBlocks(blocks[len(r.ids):])
	for i, b := range missing {
		if err := cmp.Or(context.Cause(ctx), reserve(2*int64(b.Bytes))); err != nil {
			return nil, err
		}
		u.writes.Prefetch(slices.Values(missing[i:]))
		data, err := u.writes.Read(ctx, b)
		if err != nil {
			return nil, sqlerr.New(sqlerr.IOError, "could not read the transaction's uncommitted rows: %w", err)
		}
		data = data[:max(len(data)-int(b.RejectedBytes), 0)]
		decoded := rowblock.DecodedBytes(data)
		if err := reserve(2*int64(b.Bytes) + decoded); err != nil {
			return nil, err
		}
		runs, n, err := dec.DecodeBlock(data)
		if err != nil {
			return nil, err
		}
		if err := reserve(2*int64(b.Bytes) + 2*max(decoded, plainBytes(runs))); err != nil {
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
	if err := reserve(0); err != nil {
		return nil, err
	}
	return r.withoutDeleted(deleted)
}

// plainBytes estimates the size of a block's values without their dictionaries.
func plainBytes(runs []column.Encoded) (n int64) {
	for i := range runs {
		if n += 8 * int64(runs[i].N); runs[i].Values.Kind() == schema.KindBytes {
			n += int64(runs[i].Bytes())
		}
	}
	return n
}

// writeBlocks converts a fragment's blocks to the form in which they are read.
func writeBlocks(blocks []plan.UncommittedBlock) (out []*pb.WriteBlock) {
	for _, b := range blocks {
		at := &pb.BlockLocation{Object: b.Object, Offset: b.Offset, Bytes: b.StoredBytes, Crc: b.CRC}
		out = append(out, &pb.WriteBlock{Id: b.ID, Bytes: b.Bytes, Data: b.Data, Location: at})
	}
	return out
}

// definition returns the definition that the blocks of a schema version were written with, which may include the
// transaction's own DDL. It can be large, so the segments of all buckets share it.
func (r *uncommittedReader) definition(t *clusterview.Table, version uint32) (*schema.Table, error) {
	if def := r.altered[version]; def != nil {
		return def, nil
	}
	i := slices.IndexFunc(r.blocks, func(b plan.UncommittedBlock) bool { return b.SchemaVersion == version && len(b.Schema) > 0 })
	if i < 0 {
		return t.At(version)
	}
	own := &schema.Schema{}
	if err := json.Unmarshal(r.blocks[i].Schema, own); err != nil {
		return nil, fmt.Errorf("could not decode the schema of table %q as altered by this transaction: %w", t.Name, err)
	}
	cfg := *t.Def.Config
	cfg.Indexing = cfg.Indexing.For(own)
	r.altered[version] = schema.NewTable(t.Def.ID, t.Def.Version, t.Def.Name, t.Def.Type, own, &cfg)
	return r.altered[version], nil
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
