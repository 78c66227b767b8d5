package plan

import (
	"math"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Sample describes a TABLESAMPLE clause.
type Sample struct {
	// Share is the fraction of rows to read, from 0 to 1.
	Share float64
	// Blocks selects whole blocks of rows (SYSTEM) instead of single rows (BERNOULLI).
	Blocks bool
	// Seed makes the sample repeatable. Zero draws a new sample on every run.
	Seed uint64
}

// SQLSTATEs of TABLESAMPLE's arguments.
const (
	invalidSample     = "2202H"
	invalidRepeatable = "2202G"
)

// tableSample binds a table with TABLESAMPLE.
func (b *binder) tableSample(r *pg.RangeTableSample, sc *scope) (fromItem, []*nsItem, error) {
	item, names, err := b.fromItem(r.Relation, sc)
	if err != nil {
		return nil, nil, err
	}
	rel, ok := item.(*relItem)
	if !ok || rel.rel.table == nil || rel.rel.table.Table == nil {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "TABLESAMPLE clause can only be applied to tables").At(int(r.Location))
	}
	s := &Sample{}
	method := r.Method[len(r.Method)-1].GetString_().GetSval()
	switch method {
	case "bernoulli":
	case "system":
		s.Blocks = true
	default:
		return nil, nil, sqlerr.New(sqlerr.UndefinedObject, "tablesample method %s does not exist", method).At(int(r.Location))
	}
	if len(r.Args) != 1 {
		return nil, nil, sqlerr.New(invalidSample, "tablesample method %s requires 1 argument, not %d", method, len(r.Args)).At(int(r.Location))
	}
	percent, err := b.sampleNumber(r.Args[0], sc, invalidSample, "TABLESAMPLE parameter cannot be null")
	if err != nil {
		return nil, nil, err
	}
	if !(percent >= 0 && percent <= 100) {
		return nil, nil, sqlerr.New(invalidSample, "sample percentage must be between 0 and 100").At(nodeLoc(r.Args[0]))
	}
	s.Share = percent / 100
	if r.Repeatable != nil {
		seed, err := b.sampleNumber(r.Repeatable, sc, invalidRepeatable, "TABLESAMPLE REPEATABLE parameter cannot be null")
		if err != nil {
			return nil, nil, err
		}
		s.Seed = max(math.Float64bits(seed), 1)
	}
	rel.rel.sample = s
	return item, names, nil
}

// sampleNumber reads an argument, which must be known when the statement is planned.
func (b *binder) sampleNumber(n *pg.Node, sc *scope, code, null string) (float64, error) {
	x := exprBinder{binder: b, sc: &scope{parent: sc.parent, ctes: sc.ctes}, clause: "TABLESAMPLE"}
	e, err := x.expr(n)
	if err == nil {
		e, err = x.coerce(e, schema.Float64, true, nodeLoc(n))
	}
	if err != nil {
		return 0, err
	}
	c, ok := fold(b.ctx, e, false).(*Const)
	switch {
	case !ok:
		return 0, sqlerr.Unsupported("a non-constant TABLESAMPLE argument").At(nodeLoc(n))
	case c.Value.Null:
		return 0, sqlerr.New(code, "%s", null).At(nodeLoc(n))
	}
	return c.Value.F, nil
}

// String is the sample as EXPLAIN shows it.
func (s *Sample) String() string {
	method := "bernoulli"
	if s.Blocks {
		method = "system"
	}
	out := method + " (" + strconv.FormatFloat(s.Share*100, 'g', -1, 64) + ")"
	if s.Seed != 0 {
		out += " REPEATABLE"
	}
	return out
}

// sample appends the optional last field of a leaf. It fails for older servers, which would read
// all rows.
func (w *encoder) sample(s *Sample) {
	switch {
	case s == nil:
	case w.version < sampleFragment:
		w.err = sqlerr.New(sqlerr.FeatureNotSupported, "TABLESAMPLE is not supported until all servers have been upgraded")
	default:
		w.uvarint(math.Float64bits(s.Share))
		w.bool(s.Blocks)
		w.uvarint(s.Seed)
	}
}

func (d *decoder) sample() *Sample {
	if d.version < sampleFragment || len(d.src) == 0 {
		return nil
	}
	s := &Sample{Share: math.Float64frombits(d.uvarint()), Blocks: d.bool(), Seed: d.uvarint()}
	if !(s.Share >= 0 && s.Share <= 1) {
		d.fail("invalid sample fraction %g", s.Share)
	}
	return s
}
