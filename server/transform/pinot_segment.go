package transform

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/ingest/pinotseg"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// openPinotSegment reads a Pinot segment, whose rows were transformed and filtered when it was built.
// A derived column that was added later is missing from the file, because Pinot computes it only in
// its servers' copies. Only the transforms of such columns are applied.
func openPinotSegment(ctx context.Context, in file.Input, t *schema.Table, opt file.Options) (file.Reader, error) {
	seg, err := file.OpenSegment(ctx, in, opt)
	if err != nil {
		return nil, err
	}
	open := func(s *schema.Schema, opt file.Options) (file.Reader, error) {
		return file.ReadSegment(ctx, in, seg, s, opt)
	}
	p, err := compileMissingColumns(t, seg.Columns, opt)
	switch {
	case err != nil:
		return nil, errors.Join(err, seg.Close())
	case p == nil:
		return open(t.Schema, opt)
	}
	return newFileReader(in, p, opt, open)
}

// compileMissingColumns returns a pipeline that derives the columns that are not stored, or nil if
// there are none. As in Pinot, a column can be derived only from other columns, because the source
// records are gone.
func compileMissingColumns(t *schema.Table, stored []pinotseg.Column, opt file.Options) (*pipeline, error) {
	parsed := &compiler{cfg: t.Config, schema: t.Schema, byName: map[string]*rule{}}
	if parsed.readRules(); len(parsed.errs) > 0 {
		return nil, errors.Join(parsed.errs...)
	}
	s, derived := t.Schema.Clone(), map[string]bool{}
	for i := range s.Fields {
		f := &s.Fields[i]
		if slices.ContainsFunc(stored, func(c pinotseg.Column) bool { return strings.EqualFold(c.Name, f.Name) }) {
			f.Path, f.Transform = "", ""
		} else if r := parsed.byName[f.Name]; r != nil && !r.always && readsOnlyColumns(r, s) {
			derived[f.Name] = true
		} else {
			f.Transform = ""
		}
	}
	if len(derived) == 0 {
		return nil, nil
	}
	cfg := *t.Config
	cfg.Ingestion = schema.Ingestion{
		Transforms:      slices.DeleteFunc(slices.Clone(cfg.Ingestion.Transforms), func(t schema.Transform) bool { return !derived[t.Column] }),
		ExpressionNames: cfg.Ingestion.ExpressionNames,
	}
	return compileToRun(&cfg, s, opt.Decode, false)
}

func readsOnlyColumns(r *rule, s *schema.Schema) bool {
	for _, id := range r.expr.Names {
		if s.Index(id.Name) < 0 {
			return false
		}
	}
	return true
}
