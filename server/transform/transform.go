// Package transform makes the rows of a table of what records and files have: it computes columns, unnests
// arrays and drops rows, as the table's config says (schema.Ingestion). It knows decoders and expressions; it
// does not know segments or where records come from.
//
// Like a decoder it is a pure function of the record: what a record gives depends neither on the clock nor
// on the batch that it came in, so that replicas agree.
package transform

import (
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// Options returns how the values of a table's records and files are read.
func Options(t *schema.Table) decode.Options {
	return decode.Options{TimeColumn: t.Config.TimeColumn, MaxRecordBytes: t.Config.MaxRecordSize, FillDefault: t.FillsDefault}
}

// withRules adds to options what a config says.
func withRules(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options) decode.Options {
	if cfg.Stream != nil {
		opt.Format = cfg.Stream.Format
		if cfg.ReadsChanges() || cfg.Stream.Decoder == "protobuf" { // these have intervals and other SQL types
			opt.ParseSQL = func(text []byte, t schema.Type) (column.Value, error) { return textio.ParseText(nil, text, t) }
		}
	}
	if c := cfg.Ingestion.Complex; c != nil {
		opt.Delimiter = c.Delimiter
	}
	if fills := opt.FillDefault; cfg.Ingestion.Lenient {
		strict := strictColumns(cfg, s)
		opt.Lenient, opt.Strict = true, strict
		opt.FillDefault = func(f *schema.Field) bool {
			return f.NotNull && f.HasDefault && !strict[f.Name] || fills != nil && fills(f)
		}
	}
	return opt
}

// needed tells whether the columns of a table are more than the values of their names.
func needed(cfg *schema.TableConfig, s *schema.Schema, streamed bool) bool {
	n := &cfg.Ingestion
	return len(n.Transforms)+len(n.Aggregations)+len(n.Privacy) > 0 || n.Filter != "" || n.Complex != nil || streamed && cfg.ReadsChanges() ||
		slices.ContainsFunc(s.Fields, func(f schema.Field) bool {
			key, _ := recordKey(&f)
			return f.Transform != "" || f.RoundsTimes() || generates(cfg, &f, streamed) || streamed && schema.IsRecordPart(key)
		})
}

// generates tells a generated column that is computed here: of the records of a stream, and of files beside them.
func generates(cfg *schema.TableConfig, f *schema.Field, streamed bool) bool {
	return f.Identity == schema.GeneratedStored && (streamed || cfg.Consumes())
}

// Check returns all that is wrong with how a table reads its records or files.
func Check(t *schema.Table) error {
	cfg, streamed := t.Config, t.Config.Stream != nil
	opt, s := withRules(cfg, t.Schema, Options(t)), t.Schema
	if err := checkTreatedColumns(t); err != nil {
		return err
	}
	if needed(cfg, s, streamed) {
		p, err := compile(cfg, s, opt, streamed)
		if err != nil {
			return err
		}
		if err := errors.Join(p.pointless...); err != nil {
			return err
		}
		s, opt = p.read, p.readOptions
	} else if !streamed || cfg.Stream.Decoder == "json" {
		return nil
	}
	if !streamed {
		return nil
	}
	_, err := decode.New(cfg.Stream.Decoder, s, opt)
	return err
}

// NewDecoder returns the decoder of the records of a table's stream, as columns of s.
func NewDecoder(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options) (ingest.Decoder, error) {
	if opt = withRules(cfg, s, opt); !needed(cfg, s, true) {
		return decode.New(cfg.Stream.Decoder, s, opt)
	}
	p, err := compileToRun(cfg, s, opt, true)
	if err != nil {
		return nil, err
	}
	d := &decoder{p: p}
	if opt.Runs {
		d.runs = make([]column.Encoded, len(s.Fields))
	}
	d.records, err = decode.New(cfg.Stream.Decoder, p.read, p.readOptions)
	return d, err
}

type decoder struct {
	p       *pipeline
	records ingest.Decoder
	runs    []column.Encoded // nil unless asked for
}

// Decode implements ingest.Decoder.
func (d *decoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	if d.records.Decode(records, out); !out.TooLarge {
		d.p.run(records, len(records), out)
	}
	if d.runs == nil || out.TooLarge {
		return
	}
	for i, v := range out.Rows.Cols {
		d.runs[i] = column.Encoded{N: out.Rows.N, Values: v}
	}
	out.Runs, out.Rows.Cols = d.runs, nil
}
