package transform

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// Previews run on the controller, and unnesting can turn one record into millions of rows. These
// limits bound the memory that a preview takes.
const (
	maxPreviewBytes = 256 << 10
	maxPreviewRows  = 1000
)

const maxPreviewTime = 10 * time.Second

// Preview runs a JSON record through a stream table's decoder, transforms and filter without
// storing it. It returns the resulting rows, or the reason why the record is rejected. A record
// that the filter drops has neither.
//
// Each row maps column names to values in PostgreSQL's text format. It holds only values by which
// the stored row can be found, so it omits NULLs, defaults, and columns that are aggregated, have
// a privacy rule, or depend on the record's key or timestamp.
func Preview(t *schema.Table, record []byte) (rows []map[string]string, rejection string, err error) {
	if t.Source() != schema.SourceStream || t.Config.Stream.Decoder != "json" {
		return nil, "", errors.New("records can be previewed only for non-temporal tables that ingest JSON from a stream")
	}
	if t.Config.Stream.Metadata {
		return nil, "", errors.New("record preview is not supported for tables that ingest record headers and offsets (metadata.populate)")
	}
	if len(record) > maxPreviewBytes {
		return nil, "", fmt.Errorf("records larger than %d kB cannot be previewed", maxPreviewBytes>>10)
	}
	// Applying privacy rules would reveal the pseudonym of any value that the caller chooses.
	cfg := *t.Config
	cfg.Ingestion.Privacy = nil
	omitted := map[string]bool{}
	for _, p := range t.Config.Ingestion.Privacy {
		omitted[p.Column] = true
	}
	for _, a := range cfg.Ingestion.Aggregations {
		omitted[a.Column] = true
	}
	for _, f := range t.Schema.Fields {
		omitted[f.Name] = omitted[f.Name] || cfg.Ingestion.SumMetrics && f.Role == schema.Metric
	}

	ctx, cancel := context.WithTimeout(context.Background(), maxPreviewTime)
	defer cancel()
	// The record's real key and timestamp are unknown. Decoding it with two different ones shows
	// which values depend on them.
	decodeWith := func(key string, at time.Time) ([]map[string]string, string, error) {
		dec, err := NewDecoder(&cfg, t.Schema, Options(t))
		if err != nil {
			return nil, "", err
		}
		var out ingest.Decoded
		if err := Decode(ctx, dec, []ingest.Record{{Key: []byte(key), Value: record, Timestamp: at.UnixMicro()}}, &out, nil); err != nil {
			return nil, "", fmt.Errorf("the transforms took more than %v: %w", maxPreviewTime, err)
		}
		if len(out.Rejected) > 0 {
			return nil, out.Rejected[0].Reason, nil
		}
		if out.Rows.N > maxPreviewRows {
			return nil, "", fmt.Errorf("records that produce more than %d rows cannot be previewed", maxPreviewRows)
		}
		rows := make([]map[string]string, out.Rows.N)
		for i := range rows {
			rows[i] = map[string]string{}
			for k, v := range out.Rows.Cols {
				if name := t.Schema.Fields[k].Name; out.Filled[k] && !v.IsNull(i) && !omitted[name] {
					rows[i][name] = string(textio.FormatText(nil, nil, v, i))
				}
			}
		}
		return rows, "", nil
	}
	rows, rejection, err = decodeWith("1", time.Date(2001, 1, 1, 1, 1, 1, 1e6, time.UTC))
	if err != nil {
		return nil, "", err
	}
	other, otherRejection, err := decodeWith("22", time.Date(2032, 8, 10, 14, 22, 22, 2e6, time.UTC))
	if err != nil {
		return nil, "", err
	}
	if len(other) != len(rows) || otherRejection != rejection {
		return nil, "", errors.New("cannot preview the record: the table's transforms depend on the record's key or timestamp, which a preview does not have")
	}
	for i, row := range rows {
		maps.DeleteFunc(row, func(name, value string) bool { return other[i][name] != value })
	}
	return rows, rejection, nil
}
