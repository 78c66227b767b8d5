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

// level is what is known of rows once an array has made several of each. The first level has the rows that
// records and files give.
//
// The array is read as JSON and decoded once more, as a record whose paths go through it. So it may come from
// any format or from an expression, and arrays side by side give all pairs of their elements, as in Pinot.
type level struct {
	// fields are read into the first values; steps compute the others.
	fields []schema.Field
	read   []*value
	steps  []*step
	values []*value

	// These are nil at the first level.
	name     string
	array    *value
	elements ingest.Decoder
	records  []ingest.Record
	text     []byte
	out      ingest.Decoded
}

// add reads a field at the level.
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

// takesElements tells whether the name of an array that is unnested means its elements, as it does unless other
// names reach into them. Then it is the whole array.
func (c *compiler) takesElements(name string) bool {
	if !c.unnests(name) {
		return false
	}
	x := c.cfg.Ingestion.Complex
	inside := func(other string) bool { return strings.HasPrefix(other, name+x.Delimiter) }
	return !slices.ContainsFunc(c.names, inside) && !slices.ContainsFunc(x.Unnest, inside)
}

// locate reads the value that a name reaches in nested records.
func (c *compiler) locate(f schema.Field, name string) *value {
	x := c.cfg.Ingestion.Complex
	if x == nil {
		return c.p.levels[0].add(withKeys(f, "$", name))
	}
	at, path, rest := 0, "$", name
	for _, array := range x.Unnest { // of several that it lies in, the last is the innermost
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

// arrayField begins the name of an array in errors, where its own name means its elements.
const arrayField = "the array "

// withKeys returns a field that is read at some keys below a path.
func withKeys(f schema.Field, path string, keys ...string) schema.Field {
	for _, k := range keys {
		if strings.Contains(k, "']") {
			path += `["` + k + `"]`
		} else {
			path += "['" + k + "']"
		}
	}
	f.Path = path
	return f
}

// levelOf returns the level of the elements of an array, which comes behind that of the array itself.
func (c *compiler) levelOf(name string) int {
	if at := slices.IndexFunc(c.p.levels, func(l *level) bool { return l.name == name }); at > 0 {
		return at
	}
	l := &level{name: name}
	own := schema.Field{Name: arrayField + name, Type: schema.JSON}
	switch r := c.byName[name]; {
	case !c.takesElements(name):
		l.array = c.named(name)
	case r != nil:
		l.array = c.emit(r, own, nil)
	default:
		l.array = c.locate(own, name)
	}
	if t := l.array.typ; t.List || t.Kind() != schema.KindBytes {
		c.fail("ingestionConfig.complexTypeConfig.fieldsToUnnest", fmt.Errorf("column %q must be a JSON or STRING column, not %s, because other columns read fields from its unnested array", name, t))
	}
	c.p.levels = append(c.p.levels, l)
	return len(c.p.levels) - 1
}

// finishLevels makes the decoders of the arrays. One that no column looks into gives its rows all the same.
func (c *compiler) finishLevels() {
	if x := c.cfg.Ingestion.Complex; x != nil {
		for _, name := range x.Unnest {
			if l := c.p.levels[c.levelOf(name)]; len(l.fields) == 0 {
				l.add(schema.Field{Name: name, Type: schema.JSON, Path: "v[*]"})
			}
		}
	}
	c.p.read.Fields = c.p.levels[0].fields
	for _, l := range c.p.levels[1:] {
		var err error
		if l.elements, err = decode.NewJSON(&schema.Schema{Fields: l.fields}, decode.Options{Lenient: c.opt.Lenient, Strict: c.opt.Strict}); err != nil {
			c.errs = append(c.errs, err)
		}
	}
}

// decode reads the elements of the array of each row. A row without any stays, and has NULL in their place.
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

// maxRepeatedBytes bounds what the values of one record take when they repeat for the elements of its arrays.
const maxRepeatedBytes = 32 << 20

// unnest makes a row of each element of a level's arrays. It gives up on several records whose rows would
// take too much.
func (p *pipeline) unnest(at int, several bool) (done bool) {
	l := p.levels[at]
	if p.filter == nil {
		p.settleFaults(nil)
	}
	l.decode(l.array.vec)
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
	some, size := p.refuseWide(at, times)
	if several && size > ingest.MaxRepeatedBytes {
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
	p.repeatFaults(times)
	return true
}

// repeatFaults passes the faults of rows on to those that they became, which the filter may still drop.
func (p *pipeline) repeatFaults(times []uint32) {
	if len(p.faults) == 0 {
		return
	}
	first, before := make([]int, len(times)+1), p.faults
	for i, n := range times {
		first[i+1] = first[i] + int(n)
	}
	p.faults = nil
	for _, f := range before {
		for row := first[f.row]; row < first[f.row+1]; row++ {
			p.faults = append(p.faults, fault{row, f.reason})
		}
	}
}

// uses tells whether anything but its own level needs an array, which else would repeat for each of its elements.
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

// refuseWide rejects the records whose values would take too much when they repeat, and tells whether there are any
// and what those of the others take.
func (p *pipeline) refuseWide(at int, times []uint32) (some bool, total int) {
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
			row += int(n) * decode.ValueBytes(v, i)
		}
		if size += row; size <= maxRepeatedBytes {
			total += row
		} else {
			some = true
			p.reject(p.origin[i], fmt.Sprintf("%s: unnesting the array would exceed %d MB, because the record's other values are repeated for each element", p.levels[at].name, maxRepeatedBytes>>20))
		}
	}
	return some, total
}
