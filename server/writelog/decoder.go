package writelog

import (
	"encoding/json"
	"fmt"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// Decoder decodes committed write blocks into rows for a consuming segment. A block's columns
// match the first columns of the segment, because a schema change ends the segment, and the Raft log
// accepts a block with an older schema only if columns have merely been appended since.
type Decoder struct {
	Fields []schema.Field
	// Rejected holds the rejected stream records listed in the last decoded block. writeReader
	// passes that list as JSON in Record.Key.
	Rejected RejectedRecords
}

// Decode implements ingest.Decoder for one block at a time. An unreadable block is rejected, which
// leaves the segment with fewer rows than the cluster state records.
func (d *Decoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	out.Rejected, out.RecordRows, out.Rows.N = out.Rejected[:0], out.RecordRows[:0], 0
	out.Runs = make([]column.Encoded, len(d.Fields))
	for i := range d.Fields {
		out.Runs[i].Values = column.New(d.Fields[i].Type, 0)
	}
	if len(records) == 0 {
		return
	}
	d.Rejected = RejectedRecords{}
	if tail := records[0].Key; len(tail) > 0 {
		if err := json.Unmarshal(tail, &d.Rejected); err != nil {
			out.Rejected = append(out.Rejected, ingest.Rejected{Reason: "could not decode the block's rejected records: " + err.Error()})
		}
	}
	runs, n, err := d.DecodeBlock(records[0].Value)
	if err != nil {
		out.Rejected = append(out.Rejected, ingest.Rejected{Reason: err.Error()})
	} else {
		out.Runs, out.Rows.N = runs, n
	}
	out.RecordRows = append(out.RecordRows, uint32(out.Rows.N))
}

// Trim reduces out, the result of decoding the block of b, to the rows that b selects. The block's
// rejected records belong to the batch that has its first row.
func (d *Decoder) Trim(b *ingest.RawBatch, out *ingest.Decoded) {
	if b.SkippedRows > 0 {
		d.Rejected, out.Rejected = RejectedRecords{}, out.Rejected[:0]
	}
	from, to := min(b.SkippedRows, out.Rows.N), min(b.SkippedRows+CountRows(b), out.Rows.N)
	if to-from == out.Rows.N {
		return
	}
	for i := range out.Runs {
		out.Runs[i] = out.Runs[i].Slice(from, to)
	}
	out.Rows.N, out.RecordRows[0] = to-from, uint32(to-from)
}

// DecodeBlock returns the columns and row count of a block. It fails unless the column types match
// d.Fields. The fields that were appended after the block was written get their missing values.
func (d *Decoder) DecodeBlock(data []byte) ([]column.Encoded, int, error) {
	runs, n, err := rowblock.Decode(data)
	if err != nil {
		return nil, 0, err
	}
	if len(runs) > len(d.Fields) {
		return nil, 0, fmt.Errorf("cannot append a block of written rows: the block has %d columns, but the segment has %d", len(runs), len(d.Fields))
	}
	for i := range runs {
		if f, t := &d.Fields[i], runs[i].Values.Type; t != f.Type {
			return nil, 0, fmt.Errorf("column %q of the block has type %s, expected %s", f.Name, t, f.Type)
		}
	}
	for _, f := range d.Fields[len(runs):] {
		v, err := segment.MissingValue(f.Missing, f.Type)
		if err != nil {
			return nil, 0, fmt.Errorf("column %q: %w", f.Name, err)
		}
		if f.Missing != "" && f.Type.Kind() == schema.KindBytes { // a copy for each row could take gigabytes
			runs = append(runs, column.Encoded{N: n, Values: column.NewConst(v, 1).Flatten(), IDs: make([]uint32, n)})
		} else {
			runs = append(runs, column.Encoded{N: n, Values: column.NewConst(v, n).Flatten()})
		}
	}
	return runs, n, nil
}

// RejectedRecords collects the rejected records of a block, up to as many as a segment logs.
type RejectedRecords blockstore.Rejected

// Add appends o, keeping the full count but only the first mutable.MaxErrors records.
func (r *RejectedRecords) Add(o RejectedRecords) {
	r.Count += o.Count
	r.List = append(r.List, o.List[:min(len(o.List), max(mutable.MaxErrors-len(r.List), 0))]...)
}
