package file

import (
	"context"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// unusedRows is the number of rows per text file that Unused samples.
const unusedRows = 1000

// Unused samples the first files and returns a message for each column that no field reads.
// Options.Unused reports columns that appear later.
func Unused(ctx context.Context, inputs []Input, s *schema.Schema, opt Options) ([]string, error) {
	inf := newInferrer(InferOptions{File: opt})
	for _, in := range inputs[:min(len(inputs), sampleFiles)] {
		if err := inf.sample(ctx, in, unusedRows); err != nil {
			return nil, err
		}
	}
	if len(inputs) > 0 && (inputs[0].Format == CSV || inputs[0].Format == Parquet) {
		var names []string
		for _, c := range inf.cols {
			names = append(names, c.name)
		}
		s = decode.WithOwnColumns(s, decode.CSVRow(names))
	}
	return append(opt.unusedOf(s, inf.cols), inf.skipped...), nil
}

// unusedOf returns a message for each column that no field reads. It ignores invalid paths, which
// readers report.
func (o *Options) unusedOf(s *schema.Schema, cols []*sourceColumn) (out []string) {
	var taken [][]string
	for i := range s.Fields {
		if keys, err := decode.OuterKeys(&s.Fields[i]); err == nil {
			taken = append(taken, keys, []string{o.Decode.FlatKey(keys)})
		}
	}
	for _, c := range cols {
		if !slices.ContainsFunc(taken, func(keys []string) bool { return overlap(keys, c.keys) }) {
			out = append(out, noField(c.name))
		}
	}
	return out
}

func noField(name string) string { return fmt.Sprintf("column %q does not exist in the table", name) }

// reportUnused calls o.Unused for each column that no field reads.
func (o *Options) reportUnused(s *schema.Schema, cols []*sourceColumn) {
	if o.Unused == nil {
		return
	}
	for _, what := range o.unusedOf(s, cols) {
		o.Unused(what)
	}
}

// columnsOf returns top-level columns with the given names.
func columnsOf(names []string) []*sourceColumn {
	out := make([]*sourceColumn, len(names))
	for i, n := range names {
		out[i] = &sourceColumn{name: n, keys: []string{n}}
	}
	return out
}

// overlap reports whether either the field path a or the column path b is a prefix of the other.
func overlap(a, b []string) bool {
	n := min(len(a), len(b))
	return slices.EqualFunc(a[:n], b[:n], decode.NameMatches)
}
