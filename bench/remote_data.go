package bench

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/format"
)

// The table of `bench remote` has one segment and one Parquet file per day. All days have the same
// rows, so a table of any size needs only one segment and one Parquet file to be built. The copies
// differ only in their date, which is a constant in the segment's footer and part of the Parquet
// file's name.

const (
	dayRows = 1_000_000

	eventsTable = `CREATE TABLE events (day timestamp, seq bigint, tenant int, country text, status int, customer bigint, cents bigint, payload text)
  WITH (time_column = 'day', tiers = '1 day: s3', no_dictionary = 'seq, customer, cents, payload')`
)

func dayOf(i int) time.Time { return time.Date(2020, 1, 1+i, 0, 0, 0, 0, time.UTC) }

// dayRowsOf returns the rows of the first day.
func dayRowsOf(s *schema.Schema) *column.Batch {
	b, rng := &column.Batch{}, data.Rand(7)
	data.Prepare(s, b, dayRows)
	var random [20]byte
	var text []byte
	for i := range dayRows {
		w := data.Writer{B: b}
		w.Long(dayOf(0).UnixMicro())
		w.Long(int64(i))
		w.Int(int32(rng.Below(1000)))
		w.Bytes(fmt.Appendf(text[:0], "country %02d", rng.Zipf(60)))
		w.Int(int32(200 + 100*rng.Zipf(4)))
		w.Long(int64(rng.Next() >> 24))
		w.Long(int64(rng.Below(1 << 20)))
		for k := range random {
			random[k] = byte(rng.Next())
		}
		text = hex.AppendEncode(text[:0], random[:])
		w.Bytes(text)
	}
	return b
}

// remoteData describes the table in S3.
type remoteData struct {
	days                       int
	segmentBytes, parquetBytes int64    // file sizes for one day
	files                      []string // the Parquet files
}

// loadRemote loads the table into Alluvium, and writes it as Parquet to lake unless lake is nil.
func loadRemote(ctx context.Context, a *alluvium, lake objstore.Store, size int64) (*remoteData, error) {
	if _, err := a.conn.Exec(ctx, eventsTable); err != nil {
		return nil, err
	}
	var raw json.RawMessage
	msg := &pb.Table{}
	if err := a.get(ctx, "/v1/tables/events/definition", &raw); err != nil {
		return nil, err
	}
	if err := protojson.Unmarshal(raw, msg); err != nil {
		return nil, err
	}
	def, err := clusterstate.DecodeTable(msg)
	if err != nil {
		return nil, err
	}
	rows, fs := dayRowsOf(def.Schema), vfs.NewMem()
	if _, err := build.FromBatches(ctx, fs, "day", []*column.Batch{rows}, build.Config{
		Table: def,
		Meta:  &segment.Metadata{Table: def.Name, TableID: def.ID},
	}); err != nil {
		return nil, err
	}
	file, err := vfs.ReadFile(fs, "day")
	if err != nil {
		return nil, err
	}
	d := &remoteData{segmentBytes: int64(len(file)), days: max(int((size+int64(len(file))-1)/int64(len(file))), week)}
	if err := d.putSegments(ctx, a.store, file); err != nil || lake == nil {
		return d, err
	}
	return d, d.putParquet(ctx, lake, def.Schema, rows)
}

// eachDay calls put for every day, with bounded concurrency.
func (d *remoteData) eachDay(put func(day int) error) error {
	var g errgroup.Group
	g.SetLimit(3)
	for day := range d.days {
		g.Go(func() error { return put(day) })
	}
	return g.Wait()
}

func (d *remoteData) putSegments(ctx context.Context, s *store, file []byte) error {
	var load struct{ ID uint64 }
	if err := s.send(ctx, "POST", "/v1/tables/events/loads", []byte(`{"key":"days","mode":"append"}`), &load); err != nil {
		return err
	}
	path := fmt.Sprintf("/v1/tables/events/loads/%d", load.ID)
	err := d.eachDay(func(day int) error {
		name := "events_" + dayOf(day).Format("20060102")
		own, err := restampSegment(file, name, dayOf(day).UnixMicro())
		if err != nil {
			return err
		}
		return s.send(ctx, "PUT", path+"/segments/"+name, own, nil)
	})
	if err != nil {
		return err
	}
	return s.post(ctx, fmt.Sprintf("%s/commit?segments=%d", path, d.days), nil)
}

// restampSegment returns a copy of a segment file with a new name and a new value for its constant time
// column. Only the footer changes. The checksum of the rows is not recomputed, so it remains that
// of the original.
func restampSegment(file []byte, name string, micros int64) ([]byte, error) {
	t, err := format.ReadTrailer(file[len(file)-format.TrailerBytes:], uint64(len(file)))
	if err != nil {
		return nil, err
	}
	f, err := format.ReadFooter(file[t.FooterOffset:][:t.FooterLength], t.FooterOffset)
	if err != nil {
		return nil, err
	}
	f.Meta.Name, f.Meta.MinTime, f.Meta.MaxTime = name, micros, micros
	for _, c := range f.Columns {
		if c.Meta.ID == f.Meta.TimeColumn {
			c.Const.I, c.Meta.Min.I, c.Meta.Max.I = micros, micros, micros
		}
	}
	footer := format.AppendFooter(nil, f)
	t.FooterLength, t.FooterCRC = uint64(len(footer)), crc32c.Sum(footer)
	t.FileLength = t.FooterOffset + t.FooterLength + format.TrailerBytes
	return slices.Concat(file[:t.FooterOffset], footer, t.Append(nil)), nil
}

func (d *remoteData) putParquet(ctx context.Context, lake objstore.Store, s *schema.Schema, rows *column.Batch) error {
	var file bytes.Buffer
	if err := data.WriteParquet(&file, &schema.Schema{Fields: s.Fields[1:]}, &batchSource{&column.Batch{N: rows.N, Cols: rows.Cols[1:]}}, rows.N); err != nil {
		return err
	}
	d.parquetBytes, d.files = int64(file.Len()), make([]string, d.days)
	return d.eachDay(func(day int) error {
		key := fmt.Sprintf("parquet/day=%s/events.parquet", dayOf(day).Format(time.DateOnly))
		d.files[day] = lake.URI(key)
		return lake.Put(ctx, key, bytes.NewReader(file.Bytes()), d.parquetBytes)
	})
}
