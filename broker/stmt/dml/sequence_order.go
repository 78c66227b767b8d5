package dml

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// PostgreSQL evaluates the values and defaults of an INSERT row by row, in the order of the table's
// columns. Alluvium evaluates the source first, and then the defaults. Only currval and lastval can
// observe the difference, so the statements in which they would are rejected. The session rejects those
// that would observe the evaluation in batches (see fn.Sequences.CheckCallOrder).

// checkSourceOrder rejects a source that would have to see a default's call of nextval. cols maps the
// source's columns to fields.
func (ins *insertPlan) checkSourceOrder(ctx *fn.Context, source *pg.Node, cols []int) error {
	if ins.values != nil && ins.values.exprs == nil {
		return nil // only constants, parameters and defaults
	}
	sel := source.GetSelectStmt()
	if ins.values == nil || len(sel.ValuesLists) > 1 {
		return ins.checkSequenceReads(ctx, source, len(ins.from))
	}
	for k, value := range sel.ValuesLists[0].GetList().GetItems() {
		if err := ins.checkSequenceReads(ctx, value, cols[k]); err != nil {
			return err
		}
	}
	return nil
}

// checkSequenceReads fails if n reads the last value of a sequence that the default of one of the first
// fields advances.
func (ins *insertPlan) checkSequenceReads(ctx *fn.Context, n *pg.Node, fields int) error {
	read := storedexpr.SequenceArguments(n, "currval", "lastval")
	if len(read) == 0 {
		return nil
	}
	for i, f := range ins.table.Schema.Fields[:fields] {
		if f.Computed == "" || !ins.usesDefault(i) {
			continue
		}
		e, err := plan.ParseStoredExpression(f.Computed, false)
		if err := cmp.Or(err, ctx.Canceled()); err != nil { // each default is parsed for each value
			return err
		}
		for _, advanced := range storedexpr.SequenceArguments(e.Root(), "nextval") {
			if err := ctx.Canceled(); err != nil {
				return err
			}
			if slices.ContainsFunc(read, func(name string) bool { return maybeSameSequence(name, advanced) }) {
				return sqlerr.New(sqlerr.FeatureNotSupported, "currval and lastval cannot read the sequence that the default of column %q advances in the same statement", f.Name).
					WithHint("Call nextval first, and insert its result into both columns.")
			}
		}
	}
	return nil
}

// usesDefault reports whether any row takes the default of a field.
func (ins *insertPlan) usesDefault(field int) bool {
	at := ins.from[field]
	return at < 0 || ins.values != nil && slices.ContainsFunc(ins.values.rows, func(row []cell) bool { return row[at].kind == cellDefault })
}

// maybeSameSequence compares two results of storedexpr.SequenceArguments, ignoring their schemas.
func maybeSameSequence(a, b string) bool {
	base := func(name string) string { return strings.Trim(name[strings.LastIndexByte(name, '.')+1:], `"`) }
	return a == "" || b == "" || strings.EqualFold(base(a), base(b))
}
