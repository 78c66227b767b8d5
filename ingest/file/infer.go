package file

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/json/ndjson"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// InferOptions configure Infer.
type InferOptions struct {
	// Table is the name of the table and of its schema.
	Table string
	// File configures how the inputs are read.
	File Options
	// Stream holds the streamConfigs of the proposed table if the inputs were sampled from a
	// stream.
	Stream map[string]string
	// All infers types from every value of every file instead of from a sample.
	All bool
}

// Inferred is the table definition that Infer proposes.
type Inferred struct {
	Schema *schema.Schema
	// SchemaJSON and TableJSON are the schema and the table config in Pinot's JSON format. The
	// config contains the proposed time column, sorted column and indexes. The table is OFFLINE
	// unless InferOptions.Stream is set.
	SchemaJSON, TableJSON json.RawMessage
	// Notes explain the inferred choices to the user.
	Notes []string
	// Skipped has a message for each column that the schema omits, as Options.Unused receives it.
	Skipped []string
}

const (
	// sampleRows limits the number of sampled rows.
	sampleRows = 20_000
	// sampleFiles limits the number of sampled files.
	sampleFiles = 8
)

// sourceColumn is a column discovered in the inputs.
type sourceColumn struct {
	name  string   // column name as spelled in the files
	keys  []string // object keys that lead to the column in a nested record
	guess typeGuess
	rows  int // number of sampled CSV and JSON rows in which the column has a value
}

// inferrer collects the columns of the sampled files in order of appearance.
type inferrer struct {
	opt     InferOptions
	cols    []*sourceColumn
	index   map[string]*sourceColumn
	fields  []*sourceColumn // the file column for each field of the inferred schema
	rows    int             // sampled CSV and JSON rows
	keys    keyCounts       // column names seen in the file being sampled
	notes   []string
	skipped []string
}

func newInferrer(opt InferOptions) *inferrer {
	return &inferrer{opt: opt, index: map[string]*sourceColumn{}}
}

// Infer proposes a schema and a table config for inputs: types come from the
// files' own schemas (Parquet, Avro, Pinot) or from a sample of their values.
func Infer(ctx context.Context, inputs []Input, opt InferOptions) (*Inferred, error) {
	if len(inputs) == 0 {
		return nil, ErrNoFiles
	}
	inf := newInferrer(opt)
	sample := inputs[:min(len(inputs), sampleFiles)]
	perFile := max(1, sampleRows/len(sample))
	looked, rows := sample, perFile
	if opt.All {
		looked, rows = inputs, math.MaxInt
	}
	var sampled []keyCounts
	for _, in := range looked {
		if err := inf.sample(ctx, in, rows); err != nil {
			return nil, err
		}
		sampled = append(sampled, inf.keys)
	}
	if len(inf.cols) == 0 {
		return nil, &Error{Path: inputs[0].Path, Err: fmt.Errorf("%w: the file has no columns to create a table from", ErrMismatch)}
	}
	inf.samplePartitions(inputs, sampled)
	for _, c := range inf.cols {
		if strings.ContainsRune(c.name, 0) {
			return nil, &Error{Path: inputs[0].Path, Column: c.name, Err: fmt.Errorf("%w: a column name contains a NUL character", ErrMismatch)}
		}
	}
	s := inf.schema()
	if err := s.Validate(); err != nil {
		return nil, err
	}
	stats, err := measure(ctx, sample, s, opt.File, perFile)
	if err != nil {
		return nil, err
	}
	return inf.propose(s, stats)
}

// sample collects the columns of one file.
func (inf *inferrer) sample(ctx context.Context, in Input, rows int) error {
	inf.keys = keyCounts{}
	switch in.Format {
	case Parquet:
		return inf.sampleParquet(ctx, in)
	case Pinot:
		return inf.samplePinot(ctx, in)
	}
	f, err := openSequential(ctx, in, inf.opt.File)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.sample(inf, rows)
}

// column returns the named column, creating it if necessary.
func (inf *inferrer) column(name string, keys ...string) *sourceColumn {
	c := inf.index[name]
	if c == nil {
		if keys == nil {
			keys = []string{name}
		}
		c = &sourceColumn{name: name, keys: keys}
		inf.index[name] = c
		inf.cols = append(inf.cols, c)
	}
	return c
}

func (inf *inferrer) sampleParquet(ctx context.Context, in Input) error {
	p, err := OpenParquet(ctx, in, nil, inf.opt.File)
	if err != nil {
		return err
	}
	defer p.Close()
	inf.addParquetColumns(p.file.Root)
	return nil
}

// addParquetColumns collects the columns of a Parquet file. Each field of a struct is a column.
func (inf *inferrer) addParquetColumns(root *parquetNode) {
	seen := map[string]bool{}
	inf.keys.records++
	root.Walk(nil, func(n *parquetNode, path []string) bool {
		if len(path) == 1 {
			inf.keys.add(path[0])
		}
		name := strings.Join(path, ".")
		switch {
		case n.Unsupported != nil:
			inf.skipColumn(name, n.Unsupported.Error())
		case n.Kind == structNode:
			return true
		case seen[name]:
			inf.skipColumn(name, "an earlier column in the file has the same name")
		default:
			inf.column(name, path...).guess.declare(parquetFieldType(n))
		}
		seen[name] = true
		return false
	})
}

func (r *avroReader) sample(inf *inferrer, _ int) error {
	if r.root.Kind != avroschema.Record {
		return r.wrapError(errNotRecord)
	}
	inf.keys.records++
	for _, field := range r.root.Fields {
		inf.keys.add(field.Name)
		inf.column(field.Name).guess.declare(avroFieldType(field.Type))
	}
	return nil
}

func (r *csvReader) sample(inf *inferrer, rows int) error {
	names := r.names
	if names == nil {
		return nil
	}
	if len(names) == 1 && strings.ContainsAny(names[0], " ,;:/#$%&*+") {
		inf.note("Only one column was found in %s. If there should be more, set --csv-delimiter.", r.in.Path)
	}
	inf.keys.records++
	for _, name := range names {
		inf.keys.add(name)
		inf.column(name)
	}
	for range rows {
		r.rows.row++
		ok, err := r.record()
		if err != nil || !ok {
			break // stop sampling; a syntax error is reported when the file is loaded
		}
		inf.rows++
		for i, name := range names {
			if i < len(r.Fields) && (r.Fields[i].Quoted || string(r.Fields[i].Text) != inf.opt.File.Null) {
				c := inf.column(name)
				c.guess.cell(r.Fields[i].Text)
				c.rows++
			}
		}
	}
	return r.err
}

func (s jsonReader) sample(inf *inferrer, rows int) error {
	row := 0
	err := s.eachRecord(func(r ingest.Record) error {
		row++
		inf.rows++
		if err := inf.members(r.Value); err != nil {
			return &Error{Path: s.in.Path, Row: int64(row), Err: corrupt(err)}
		}
		if row == rows {
			return errStopped
		}
		return nil
	})
	if errors.Is(err, errStopped) {
		return nil
	}
	return err
}

// members adds each member of a sampled JSON object to the inferred columns, in order.
func (inf *inferrer) members(b []byte) error {
	if err := json.Unmarshal(b, new(json.RawMessage)); err != nil {
		return err
	}
	inf.keys.records++
	jsontext.EachMember(b, func(key, value []byte) bool {
		name := strings.ToValidUTF8(string(jsontext.Unquote(key)), "\ufffd")
		if name == ndjson.AnnotationKey && bytes.HasPrefix(b, []byte(ndjson.AnnotationPrefix)) {
			return true
		}
		inf.keys.add(name)
		if c := inf.column(name); value[0] != 'n' {
			c.guess.value(value)
			c.rows++
		}
		return true
	})
	return nil
}

func (inf *inferrer) note(format string, args ...any) {
	inf.notes = append(inf.notes, fmt.Sprintf(format, args...))
}

// skipColumn records why a column is omitted from the schema.
func (inf *inferrer) skipColumn(name, why string) {
	inf.note("Column %q is skipped: %s.", name, why)
	inf.skipped = append(inf.skipped, fmt.Sprintf("column %q: %s", name, why))
}

func (inf *inferrer) schema() *schema.Schema {
	s := &schema.Schema{Name: inf.opt.Table}
	names := fieldNames(inf.cols)
	for i, c := range inf.cols {
		field := schema.Field{Name: names[i], Type: c.guess.typ()}
		if field.Name != c.name {
			var ok bool
			if field.Path, ok = decode.JoinPath("$", c.keys...); !ok {
				inf.skipColumn(c.name, "its name cannot be expressed as a path")
				continue
			}
			inf.note("Column %q is renamed to %s.", c.name, field.Name)
		}
		if typ, ok := c.guess.typeWithoutOutliers(); ok {
			inf.note("%s is %s only because of %d of its %d sampled values, such as %q. If those are errors, change its type to %s.",
				field.Name, field.Type, c.guess.texts, c.guess.values, c.guess.firstText, typ)
		}
		s.Fields = append(s.Fields, field)
		inf.fields = append(inf.fields, c)
	}
	return s
}

// sometimesMissing reports whether any sampled row lacks a value for the field.
func (inf *inferrer) sometimesMissing(field int) bool {
	c := inf.fields[field]
	return c.guess.declared.ID == schema.TypeInvalid && c.rows < inf.rows
}
