package feed

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/blocks"
	"github.com/alluviumdb/alluvium/server/writelog"
)

const (
	// minBlockRows is the row count at which a partition reader encodes a batch as its own block.
	minBlockRows = 8 << 10
	// maxBlockBytes is the size above which a block is split, so that it fits in an RPC message.
	maxBlockBytes = 16 << 20
)

// encodedBlock is a block of rows that has not been staged yet.
type encodedBlock struct {
	data      []byte
	digest    []byte
	rows      int
	keyHashes []uint32 // see pb.WriteBlock
}

func newFeedID() string {
	var id [9]byte
	rand.Read(id[:]) // never fails (crypto/rand)
	return "feed-" + hex.EncodeToString(id[:])
}

// encodeRows encodes rows as one or more blocks.
func encodeRows(rows *column.Batch) ([]*encodedBlock, error) {
	data, err := rowblock.Append(nil, rows)
	if err != nil {
		return nil, err
	}
	if len(data) <= maxBlockBytes || rows.N == 1 {
		return []*encodedBlock{{data: data, digest: rowblock.Digest(rows), rows: rows.N}}, nil
	}
	first, err := encodeRows(rows.Slice(0, rows.N/2))
	if err != nil {
		return nil, err
	}
	rest, err := encodeRows(rows.Slice(rows.N/2, rows.N))
	return append(first, rest...), err
}

// setRows copies n rows out of a decoder's buffers.
func (p *feedPart) setRows(rows []column.Encoded, n int) (err error) {
	p.n = n
	if n >= minBlockRows {
		data, err := rowblock.AppendRuns(nil, n, rows)
		if err == nil && len(data) > maxBlockBytes {
			p.blocks, err = encodeRows(flatten(rows, n))
		} else {
			p.blocks = []*encodedBlock{{data: data, digest: rowblock.DigestRuns(n, rows), rows: n}}
		}
		return err
	}
	if n > 0 {
		p.rows = flatten(rows, n)
	}
	return nil
}

// flatten copies n rows into a new batch.
func flatten(rows []column.Encoded, n int) *column.Batch {
	out := &column.Batch{N: n, Cols: make([]*column.Vector, len(rows))}
	for i := range rows {
		if rows[i].IDs != nil {
			out.Cols[i] = rows[i].Flatten(0, n)
			continue
		}
		out.Cols[i] = column.New(rows[i].Values.Type, n)
		out.Cols[i].Extend(rows[i].Values)
	}
	return out
}

// stage encodes parts as blocks, in row order, and stores them durably. If mayInline is true, small
// blocks may be inlined in the commit instead.
func (f *feeder) stage(parts []*feedPart, rejected writelog.RejectedRecords, mayInline bool) ([]*pb.WriteBlock, error) {
	list, err := coalesce(f.table, parts)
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
	now, size := time.Now(), 0
	out, files := make([]*pb.WriteBlock, len(list)), make([]blocks.Block, len(list))
	for i, x := range list {
		f.blockCount++
		b := &pb.WriteBlock{Id: clusterstate.BlockID(f.id, uint64(f.blockCount), f.table.ID), TableId: f.table.ID, Rows: uint64(x.rows), Bytes: uint64(len(x.data)),
			Crc: crc32c.Sum(x.data), SchemaVersion: f.table.Schema.Version, StagedMicros: now.UnixMicro(), Digest: x.digest, KeyHashes: x.keyHashes}
		out[i], files[i] = b, blocks.Block{ID: b.Id, Staged: now, Data: x.data, Sum: b.Crc}
		size += len(x.data)
	}
	out[len(out)-1].RefusedBytes = uint32(len(tail))
	if mayInline && size <= clusterstate.MaxInlineBlockBytes && f.svc.canInline(f.table.ID) {
		for i, x := range list {
			out[i].Data = x.data
		}
		return out, nil
	}
	if err := f.svc.writes.Blocks.Put(files...); err != nil {
		return nil, err
	}
	others := f.replicate(out, files)
	for _, b := range out {
		b.Servers = append([]string{f.env.Instance.Id}, others...)
	}
	return out, nil
}

// coalesce returns the blocks of parts, merging consecutive small parts.
func coalesce(t *schema.Table, parts []*feedPart) (out []*encodedBlock, err error) {
	var few *column.Batch
	flush := func() error {
		if few == nil {
			return nil
		}
		list, err := encodeRows(few)
		if len(list) == 1 && t.Temporal() != nil {
			list[0].keyHashes = rowblock.KeyHashes(rowblock.KeyColumns(t, few), clusterstate.MaxCommitKeys)
		}
		out, few = append(out, list...), nil
		return err
	}
	for _, p := range parts {
		if len(p.blocks) > 0 {
			if err := flush(); err != nil {
				return nil, err
			}
			out = append(out, p.blocks...)
			continue
		}
		switch {
		case p.rows == nil:
		case few == nil:
			few = p.rows
		default:
			few.Extend(p.rows)
		}
	}
	return out, flush()
}

// canInline reports whether the cluster state has capacity for more inline blocks of a table.
func (s *Service) canInline(table uint32) bool {
	held := uint64(0)
	tables := s.env.View.State().Tables
	for _, t := range tables {
		held += t.HeldBytes()
	}
	return tables[table].HeldBytes() < clusterstate.MaxInlineTableBytes && held < clusterstate.MaxInlineTotalBytes
}

// replicate copies blocks to other replicas and returns the servers that stored them. It skips
// unavailable replicas, so that ingestion continues.
func (f *feeder) replicate(list []*pb.WriteBlock, files []blocks.Block) (out []string) {
	st := f.env.View.State()
	seg := st.Tables[f.table.ID].Bucket(0).Segment() // BUCKETS: feed
	for _, id := range seg.GetReplicas() {
		in := st.Instances[id]
		if len(out)+1 >= min(clusterstate.BlockCopies, f.table.Config.Replication) {
			break
		}
		if id == f.env.Instance.Id || in == nil || in.GrpcAddr == "" {
			continue
		}
		if err := f.copyTo(in, list, files); err != nil {
			f.env.Log.Warn("could not replicate stream rows to another server", "table", f.table.Name, "server", id, "err", api.Plain(err))
			continue
		}
		out = append(out, id)
	}
	return out
}

func (f *feeder) copyTo(in *pb.Instance, list []*pb.WriteBlock, files []blocks.Block) error {
	client, err := f.svc.peers.Client(in.GrpcAddr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(f.ctx, probeTimeout+time.Second)
	defer cancel()
	for i, b := range list {
		if _, err := client.StageBlock(ctx, &pb.StageBlockRequest{ProtocolVersion: api.ProtocolVersion, Block: b, Data: files[i].Data}); err != nil {
			return err
		}
	}
	return nil
}

// commitAuthor returns the author that is recorded for a stream's commits.
func commitAuthor(t *schema.Table) string { return t.Config.Stream.Kind + ":" + t.Config.Stream.Topic }
