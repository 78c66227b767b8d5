package transform

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// level is a stage of the pipeline that holds the values available after unnesting one array. Level
// 0 holds the input rows. The array is first read as JSON text and then decoded into elements, so
// it can come from any record format or from an expression. Sibling arrays produce their cross
// product, as in Pinot.
type level struct {
	// fields are the record fields to decode, and read holds their values. steps compute the
	// remaining values.
	fields []schema.Field
	read   []*value
	steps  []*step
	values []*value

	// The fields below describe the unnested array and are unset at level 0.
	name     string
	array    *value
	elements ingest.Decoder
	records  []ingest.Record
	text     []byte
	out      ingest.Decoded
}

// add registers a field to decode at this level and returns its value.
func (l *level) add(f schema.Field) *value {
	v := &value{name: f.Name, typ: f.Type, metadata: f.FromArrival || decode.IsChangeField(&f)}
	if l.array != nil {
		v.inputs, v.unnested = []*value{l.array}, true
	}
	l.fields, l.read, l.values = append(l.fields, f), append(l.read, v), append(l.values, v)
	return v
}

func (c *compiler) unnests(name string) bool {
	x := c.cfg.Ingestion.Complex
	return x != nil && slices.Contains(x.Unnest, name)
}

// takesElements reports whether the name of an unnested array stands for a single element. If any
// column or expression reads a field of the elements, as in "items.price", the plain name "items"
// stands for the whole array instead.
func (c *compiler) takesElements(name string) bool {
	if !c.unnests(name) {
		return false
	}
	x := c.cfg.Ingestion.Complex
	inside := func(other string) bool { return strings.HasPrefix(other, name+x.Delimiter) }
	return !slices.ContainsFunc(c.names, inside) && !slices.ContainsFunc(x.Unnest, inside)
}

// locate compiles the access to a possibly nested record field.
func (c *compiler) locate(f schema.Field, name string) *value {
	x := c.cfg.Ingestion.Complex
	if x == nil {
		return c.p.levels[0].add(withKeys(f, "$", name))
	}
	at, path, rest := 0, "$", name
	// Find the innermost unnested array that contains the field, which is the last one whose name
	// is a prefix of the field's name.
	for _, array := range x.Unnest {
		if inside, ok := strings.CutPrefix(name, array+x.Delimiter); ok {
			at, path, rest = c.levelOf(array), "v[*]", inside
		}
	}
	if c.takesElements(name) && f.Name != arrayField+name {
		at, f.Path = c.levelOf(name), "v[*]"
	} else {
		f = withKeys(f, path, strings.Split(rest, x.Delimiter)...)
	}
	v := c.p.levels[at].add(f)
	v.level = at
	return v
}

// arrayField is the prefix that names a whole unnested array. Its value is typed JSON, so that a time or
// bytes within an element convert as they do at the top level of a record.
const arrayField = "the array "

// withKeys returns f with a JSON path made of path and keys.
func withKeys(f schema.Field, path string, keys ...string) schema.Field {
	f.Path, _ = decode.JoinPath(path, keys...) // the decoder reports a malformed path
	return f
}

// levelOf returns the index of the pipeline stage (level) that unnests the named array. If there is
// none yet, it adds one after the stage that produces the array.
func (c *compiler) levelOf(name string) int {
	if at := slices.IndexFunc(c.p.levels, func(l *level) bool { return l.name == name }); at > 0 {
		return at
	}
	if slices.Contains(c.unnesting, name) {
		c.fail("ingestionConfig.complexTypeConfig.fieldsToUnnest", fmt.Errorf("the array %q has a circular dependency on its own elements", name))
		return 0
	}
	c.unnesting = append(c.unnesting, name)
	defer func() { c.unnesting = c.unnesting[:len(c.unnesting)-1] }()
	l := &level{name: name}
	own := schema.Field{Name: arrayField + name, Type: schema.JSON}
	switch r, f := c.byName[name], c.field(name); {
	case c.takesElements(name) && r != nil:
		l.array = c.emit(r, own, nil)
	case c.takesElements(name):
		l.array = c.locate(own, name)
	case r == nil && f == nil:
		l.array = c.read(schema.Field{Name: name, Type: schema.JSON}, own.Name)
	case r == nil && !f.Type.List && f.Type.Kind() == schema.KindBytes && !f.HasDefault && !f.FromArrival:
		// The column stores plain JSON, in which the values have lost their types.
		l.array = c.read(schema.Field{Name: name, Type: schema.JSON, Path: f.Path}, own.Name)
	default:
		l.array = c.named(name)
	}
	if t := l.array.typ; t.List || t.Kind() != schema.KindBytes {
		c.fail("ingestionConfig.complexTypeConfig.fieldsToUnnest",
			fmt.Errorf("cannot unnest column %q: its type must be JSON or STRING, not %s, because other columns read fields of its elements", name, t))
	}
	c.p.levels = append(c.p.levels, l)
	return len(c.p.levels) - 1
}

// finishLevels creates a decoder for the elements of each unnested array. That includes arrays that
// no column reads, because unnesting them still produces one row per element.
func (c *compiler) finishLevels() {
	if x := c.cfg.Ingestion.Complex; x != nil {
		for _, name := range x.Unnest {
			if l := c.p.levels[c.levelOf(name)]; len(l.fields) == 0 {
				l.add(schema.Field{Name: name, Type: schema.JSON, Path: "v[*]"})
			}
		}
	}
	c.p.read.Fields = c.p.levels[0].fields
	opt := c.opt
	opt.Typed = true
	opt.RequireMatch, opt.MaxRecordBytes, opt.Delimiter, opt.Unknown = false, 0, "", nil
	for _, l := range c.p.levels[1:] {
		var err error
		if l.elements, err = decode.NewJSON(&schema.Schema{Fields: l.fields}, opt); err != nil {
			c.errs = append(c.errs, err)
		}
	}
}

// decode decodes the elements of each row's array. An empty or missing array yields one NULL
// element.
func (l *level) decode(arrays *column.Vector) {
	l.text, l.records = l.text[:0], l.records[:0]
	isJSON := arrays.Type.ID == schema.TypeJSON || arrays.Type.ID == schema.TypeJSONB
	for i := range arrays.N {
		from, b := len(l.text), bytes.TrimSpace(arrays.Bytes(i))
		l.text = append(l.text, `{"v":`...)
		switch {
		case arrays.IsNull(i) || len(b) == 0 || string(b) == "null" || b[0] == '[' && string(bytes.TrimSpace(b[1:])) == "]":
			l.text = append(l.text, "[null]"...)
		case isJSON || b[0] == '[' || b[0] == '{':
			l.text = append(l.text, b...)
		default:
			l.text = decode.AppendQuoted(l.text, b)
		}
		l.text = append(l.text, '}')
		l.records = append(l.records, ingest.Record{Value: l.text[from:]})
	}
	l.elements.Decode(l.records, &l.out)
}

// maxRepeatedBytes limits the memory that unnesting can use to duplicate one record's values.
const maxRepeatedBytes = 32 << 20

// unnest expands each row by the elements of a level's array. It returns false if a batch of
// several records would become too large.
func (p *pipeline) unnest(at int, several bool) (done bool) {
	l := p.levels[at]
	if p.filter == nil {
		p.rejectFailedRows(nil)
	}
	if l.decode(l.array.vec); l.out.TooLarge {
		if several || !p.reserve(0) {
			return false
		}
		p.reject(0, l.name+": the record's nested arrays are too large to unnest")
		clear(l.records) // an empty record produces no row
		l.elements.Decode(l.records, &l.out)
	}
	for _, x := range l.out.Rejected {
		p.reject(p.origin[x.Record], x.Reason)
	}
	for i, v := range l.read {
		v.vec = l.out.Rows.Cols[i]
	}
	if l.out.RecordRows == nil {
		return true
	}
	times := l.out.RecordRows
	some, size := p.rejectOversized(at, times)
	if several && size > ingest.MaxRepeatedBytes || !p.reserve(size) {
		return false
	}
	if some {
		p.times = p.times[:0]
		for i, n := range times {
			keep := p.kept(i)
			times[i] *= keep
			for range n {
				p.times = append(p.times, keep)
			}
		}
		for _, v := range l.read {
			v.repeat(p.times)
		}
	}
	for _, before := range p.levels[:at] {
		for _, v := range before.values {
			if v != l.array || p.uses(v) {
				v.repeat(times)
			} else {
				v.vec = nil
			}
		}
	}
	p.repeatRows(times)
	p.repeatRowErrors(times)
	return true
}

// repeatRowErrors copies row errors to the unnested rows, which the filter may still drop.
func (p *pipeline) repeatRowErrors(times []uint32) {
	if len(p.rowErrors) == 0 {
		return
	}
	first, before := make([]int, len(times)+1), p.rowErrors
	for i, n := range times {
		first[i+1] = first[i] + int(n)
	}
	p.rowErrors = nil
	for _, f := range before {
		for row := first[f.row]; row < first[f.row+1]; row++ {
			p.rowErrors = append(p.rowErrors, rowError{row, f.reason})
		}
	}
}

// uses reports whether an array is needed after unnesting. Otherwise it is not copied for each
// element.
func (p *pipeline) uses(v *value) bool {
	if slices.ContainsFunc(p.columns, func(c output) bool { return c.value == v }) {
		return true
	}
	for _, l := range p.levels[v.level+1:] {
		if slices.ContainsFunc(l.steps, func(s *step) bool { return s.own == v || slices.Contains(s.inputs, v) }) {
			return true
		}
	}
	return false
}

// rejectOversized rejects the records that unnesting would make too large. It reports whether there
// were any, and the total size of the rest.
func (p *pipeline) rejectOversized(at int, times []uint32) (some bool, total int) {
	var held []*column.Vector
	for _, l := range p.levels[:at] {
		for _, v := range l.values {
			if v.vec != nil && (v != p.levels[at].array || p.uses(v)) {
				held = append(held, v.vec)
			}
		}
	}
	size := 0
	for i, n := range times {
		if i > 0 && p.origin[i] != p.origin[i-1] {
			size = 0
		}
		row := 0
		for _, v := range held {
			row += int(n) * decode.RangeBytes(v, i, i+1)
		}
		if size += row; size <= maxRepeatedBytes {
			total += row
		} else {
			some = true
			p.reject(p.origin[i],
				fmt.Sprintf("%s: unnesting the array would exceed %d MB, because the record's other values are repeated for each element",
					p.levels[at].name, maxRepeatedBytes>>20))
		}
	}
	return some, total
}
