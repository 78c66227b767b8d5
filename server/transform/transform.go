// Package transform applies a table's ingestion config (schema.Ingestion) to stream records and
// files. It computes columns, unnests arrays, filters rows and applies privacy rules, between the
// decoders and the segment builders.
//
// The output is a pure function of each record. It depends on neither the clock nor batch
// boundaries, so replicas produce identical rows.
package transform

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/ingest/payload"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Options returns the decoding options of t that all routes share: streams, files and HTTP.
func Options(t *schema.Table) decode.Options {
	opt := decode.Options{PostgresInput: t.Schema.PostgresInput, RequireMatch: true, DefaultsOmitted: t.DefaultsOmitted, FillDefault: t.FillsDefault}
	if t.Config != nil {
		opt.TimeColumn, opt.MaxRecordBytes = t.Config.TimeColumn, t.Config.MaxRecordSize
	}
	return opt
}

// withRules adds the decoding settings of cfg to opt.
func withRules(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options) decode.Options {
	opt.VerbatimJSON = func(*schema.Field) bool { return true }
	if cfg.Stream != nil {
		opt.Format, opt.Avro = cfg.Stream.Format, cfg.Ingestion.Avro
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

// needsPipeline reports whether the table requires a pipeline in addition to a decoder.
func needsPipeline(cfg *schema.TableConfig, s *schema.Schema, streamed bool) bool {
	ing := &cfg.Ingestion
	return len(ing.Transforms)+len(ing.Aggregations)+len(ing.Privacy) > 0 || ing.Filter != "" || ing.Complex != nil || streamed && cfg.ReadsChanges() ||
		!streamed && len(s.Checks) > 0 ||
		slices.ContainsFunc(s.Fields, func(f schema.Field) bool {
			key, _ := recordKey(&f)
			return f.Transform != "" || f.RoundsTimes() || isGenerated(f) || streamed && schema.IsRecordPart(key)
		})
}

func isGenerated(f schema.Field) bool { return f.Identity == schema.GeneratedStored }

// withoutSQLRules returns a copy of s without its CHECK constraints and generation expressions.
func withoutSQLRules(s *schema.Schema) *schema.Schema {
	s = s.Clone()
	s.Checks = nil
	for i, f := range s.Fields {
		if isGenerated(f) {
			s.Fields[i] = schema.Field{Name: f.Name, Type: f.Type}
		}
	}
	return s
}

// Check validates the ingestion config of t, and the generated columns if t has a stream. It fails if ctx is canceled,
// and takes its memory from the scope of ctx (see resource.Pool.WithScope).
func Check(ctx context.Context, t *schema.Table) error {
	return plan.Interruptible(&fn.Context{Context: ctx}, func() error { return check(ctx, t) })
}

func check(ctx context.Context, t *schema.Table) error {
	cfg, streamed := t.Config, t.Source().HasStream()
	opt, s := withRules(cfg, t.Schema, Options(t)), t.Schema
	opt.Scope = func() context.Context { return ctx }
	if err := checkTreatedColumns(t); err != nil {
		return err
	}
	if streamed && cfg.Stream.Decoder == "csv" {
		if err := s.CheckCSV(); err != nil {
			return err
		}
	}
	if text := cfg.Ingestion.Avro.ReaderSchema; text != "" {
		if _, err := avroschema.ParseReader(text); err != nil {
			return fmt.Errorf("ingestionConfig.avroConfig.readerSchema: %w", err)
		}
	}
	if !streamed {
		// Brokers accept more expressions than a pipeline, such as now() in a CHECK constraint. These
		// must fail only a file load, and not the table's definition.
		s = withoutSQLRules(s)
	}
	if needsPipeline(cfg, s, streamed) {
		p, err := compile(cfg, s, opt, streamed)
		if err != nil {
			return err
		}
		if err := errors.Join(p.ineffective...); err != nil {
			return err
		}
		s, opt = p.read, p.readOptions
	} else if !streamed || cfg.Stream.Decoder == "json" {
		return decode.CheckPaths(s)
	}
	if !streamed {
		return decode.CheckPaths(s)
	}
	_, err := decode.New(cfg.Stream.Decoder, s, opt)
	return err
}

// NewDecoder returns a stream decoder that applies the transforms of cfg and produces the columns
// of s.
func NewDecoder(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options) (ingest.Decoder, error) {
	return NewValidatingDecoder(cfg, s, opt, func(d ingest.Decoder) ingest.Decoder { return d })
}

// NewValidatingDecoder is like NewDecoder. validate adds a last stage that can reject more records.
// Like the other stages, it sees each CloudWatch Logs event as a separate record.
func NewValidatingDecoder(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options, validate func(ingest.Decoder) ingest.Decoder) (ingest.Decoder, error) {
	return newCancelable(withRules(cfg, s, opt), func(opt decode.Options) (ingest.Decoder, []*pipeline, error) {
		return newStages(cfg, s, opt, validate)
	})
}

// NewPlainDecoder is like decode.New, but its result supports Decode's limits and DropBuffers.
func NewPlainDecoder(kind string, s *schema.Schema, opt decode.Options) (ingest.Decoder, error) {
	return newCancelable(opt, func(opt decode.Options) (ingest.Decoder, []*pipeline, error) {
		d, err := decode.New(kind, s, opt)
		return d, nil, err
	})
}

// newStages chains the stages of a stream decoder, and also returns their pipelines.
func newStages(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options, validate func(ingest.Decoder) ingest.Decoder) (ingest.Decoder, []*pipeline, error) {
	format, limit := opt.Format, opt.MaxRecordBytes
	if format.CloudWatchLogs {
		// payload.NewLogDecoder applies the format and the size limit. The inner decoder receives
		// the individual log events as plain JSON.
		opt.Format, opt.MaxRecordBytes = schema.RecordFormat{}, 0
	}
	d, err := newRecordDecoder(cfg, s, opt)
	if err == nil && appliesTombstones(cfg) {
		d, err = newTombstoneDecoder(d, cfg, s, opt)
	}
	if err != nil {
		return nil, nil, err
	}
	pipelines := pipelinesOf(d)
	if d = validate(d); format.CloudWatchLogs {
		d = payload.NewLogDecoder(d, format, limit, opt.Reserve)
	}
	return d, pipelines, nil
}

func newRecordDecoder(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options) (ingest.Decoder, error) {
	if !needsPipeline(cfg, s, true) {
		return decode.New(cfg.Stream.Decoder, s, opt)
	}
	p, err := compileToRun(cfg, s, opt, true)
	if err != nil {
		return nil, err
	}
	d := &decoder{p: p}
	d.records, err = decode.New(cfg.Stream.Decoder, p.read, p.readOptions)
	return d, err
}

type decoder struct {
	p       *pipeline
	records ingest.Decoder
}

// Decode implements ingest.Decoder.
func (d *decoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	if d.records.Decode(records, out); !out.TooLarge {
		d.p.run(records, len(records), out)
	}
}
