package file

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// unusedRows is how many rows of a text file are looked at for columns.
const unusedRows = 1000

// Unused names, in sentences, the columns of the first files that no field of
// the schema takes. What later files and rows have is told by Options.Unused.
func Unused(ctx context.Context, inputs []Input, s *schema.Schema, opt Options) ([]string, error) {
	f := newInferrer(InferOptions{File: opt})
	for _, in := range inputs[:min(len(inputs), sampleFiles)] {
		if err := f.look(ctx, in, unusedRows); err != nil {
			return nil, err
		}
	}
	return append(unusedOf(s, f.cols), f.leftOut...), nil
}

// unusedOf names the columns that no field takes. A field whose path is not
// understood takes none; who reads with it is told.
func unusedOf(s *schema.Schema, cols []*found) (out []string) {
	var taken [][]string
	for i := range s.Fields {
		if keys, err := decode.OuterKeys(&s.Fields[i]); err == nil {
			taken = append(taken, keys)
		}
	}
	for _, c := range cols {
		if !slices.ContainsFunc(taken, func(keys []string) bool {
			return overlap(keys, c.keys) || nameMatches(strings.Join(keys, "."), c.name)
		}) {
			out = append(out, noField(c.name))
		}
	}
	return out
}

func noField(name string) string { return fmt.Sprintf("column %q does not exist in the table", name) }

// tellUnused tells Unused of the columns of a file that no field takes.
func (o *Options) tellUnused(s *schema.Schema, cols []*found) {
	if o.Unused == nil {
		return
	}
	for _, what := range unusedOf(s, cols) {
		o.Unused(what)
	}
}

// columnsOf returns columns of plain names.
func columnsOf(names []string) []*found {
	out := make([]*found, len(names))
	for i, n := range names {
		out[i] = &found{name: n, keys: []string{n}}
	}
	return out
}

// overlap tells whether a field's path a lies at or below a column's path b, or above it.
func overlap(a, b []string) bool {
	n := min(len(a), len(b))
	return slices.EqualFunc(a[:n], b[:n], keyMatches)
}
