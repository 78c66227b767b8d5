package bulk

import (
	"slices"

	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// copyField collects the values of one input column.
type copyField struct {
	field                   *schema.Field
	v                       *column.Vector
	forceNull, forceNotNull bool
}

func newCopyField(f *schema.Field, o *Options) copyField {
	named := func(list []string) bool { return slices.Contains(list, "*") || slices.Contains(list, f.Name) }
	return copyField{field: f, v: column.New(constraint.UnboundedType(f.Type), 1024), forceNull: named(o.ForceNull), forceNotNull: named(o.ForceNotNull)}
}

// add appends a value in its text form.
func (f *copyField) add(ctx *fn.Context, text []byte) error {
	if textio.AppendPlain(ctx, f.v, text) {
		return nil
	}
	x, err := textio.ParseText(ctx, text, f.v.Type)
	if err == nil {
		f.v.Append(x)
	}
	return err
}
