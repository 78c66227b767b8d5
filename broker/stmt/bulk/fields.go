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

func newCopyField(f *schema.Field, o *Options, rows int) copyField {
	named := func(list []string) bool { return slices.Contains(list, "*") || slices.Contains(list, f.Name) }
	return copyField{field: f, v: column.New(constraint.UnboundedType(f.Type), rows), forceNull: named(o.ForceNull), forceNotNull: named(o.ForceNotNull)}
}

// add appends a value in its text form.
func (f *copyField) add(c *CopyIn, text []byte) error {
	if textio.AppendPlain(c.ex.FnCtx, f.v, text) {
		return nil
	}
	x, err := textio.ParseText(c.ex.FnCtx, text, f.v.Type)
	if err != nil {
		return err
	}
	return f.addParsed(c, x)
}

// addParsed appends a value and checks the statement's limits. A value such as 9e131000 takes far more time
// and memory than its text suggests, so a check for each chunk of input is not enough.
func (f *copyField) addParsed(c *CopyIn, x column.Value) error {
	const bytesPerCharge = 1 << 20
	f.v.Append(x)
	before := c.parsedBytes
	if c.parsedBytes += fn.ValueBytes(x); c.parsedBytes/bytesPerCharge > before/bytesPerCharge {
		if err := c.chargeBuffers(len(c.rest)); err != nil {
			return err
		}
	}
	return c.ex.FnCtx.Canceled()
}
