package logical

import (
	"math"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Pinot stores a default for a missing value, whereas Alluvium stores NULL. With
// PinotRules.Defaults, a leaf reads each column as a defaulted column: CASE WHEN c IS NULL THEN
// default ELSE c END. This is usually free. Predicates are rewritten to use the bare column, so
// that indexes and pruning apply, and a server removes the CASE if its segments have no NULLs.

// pinotDefault returns what Pinot stores for a missing value of a field; ok is false for types that
// Pinot does not have.
func pinotDefault(ctx *fn.Context, cfg *schema.TableConfig, f *schema.Field) (v column.Value, ok bool) {
	t := f.Type
	if cfg != nil {
		if a := cfg.Ingestion.Aggregation(f.Name); a != nil {
			return neutralValue(ctx, t, a.Combine)
		}
	}
	if t.List {
		t = t.Elem()
	}
	if v, ok = typeDefault(ctx, t, f.Role != schema.Metric); !ok || f.Type.More > 0 {
		return v, false
	}
	if f.HasDefault {
		v = declaredDefault(ctx, f.Default, v)
	}
	if f.Type.List {
		v = column.Value{Type: f.Type, List: column.NewConst(v, 1).Flatten()}
	}
	return v, true
}

// neutralValue returns the identity element of combine ("sum", "min" or "max"), the function that
// aggregates a column at ingestion. Reading NULL as this value gives the same aggregate result
// before and after rows are rolled up.
func neutralValue(ctx *fn.Context, t schema.Type, combine string) (column.Value, bool) {
	v, ok := typeDefault(ctx, t, combine != "sum")
	switch {
	case combine != "min":
	case v.I < 0:
		v.I = ^v.I
	default:
		v.F = math.Inf(1)
	}
	return v, ok && (combine == "sum" || t.ID != schema.TypeNumeric)
}

// declaredDefault parses a defaultNullValue as the type of other. It returns other if the text is
// invalid.
func declaredDefault(ctx *fn.Context, text string, other column.Value) column.Value {
	t := other.Type
	if millis, err := strconv.ParseInt(text, 10, 64); err == nil && t == schema.Timestamp {
		return column.IntValue(t, millis*1000)
	}
	if t == schema.Bytea && !strings.HasPrefix(text, `\x`) {
		text = `\x` + text
	}
	v, err := textio.ParseText(ctx, []byte(text), t)
	if v.Type = t; err != nil {
		return other
	}
	return v
}

// typeDefault returns Pinot's default for a type. For integers and floats it is the minimum if
// least is set, and zero otherwise.
func typeDefault(ctx *fn.Context, t schema.Type, least bool) (column.Value, bool) {
	v := column.Value{Type: t}
	switch t.ID {
	case schema.TypeInt32:
		v.I = math.MinInt32
	case schema.TypeInt64:
		v.I = math.MinInt64
	case schema.TypeFloat32, schema.TypeFloat64:
		v.F = math.Inf(-1)
	case schema.TypeText, schema.TypeSymbol, schema.TypeVarchar, schema.TypeJSON, schema.TypeJSONB:
		return column.BytesValue(t, []byte("null")), true
	case schema.TypeNumeric:
		zero, err := textio.ParseText(ctx, []byte("0"), t)
		zero.Type = t
		return zero, err == nil
	case schema.TypeBool, schema.TypeTimestamp, schema.TypeBytea:
	default:
		return v, false
	}
	if !least {
		v.I, v.F = 0, 0
	}
	return v, true
}

// ScanColumn returns the expression with which a table scan produces column col of r. place is the
// index of the underlying stored column in Leaf.Cols. If Pinot's default values apply, the
// expression substitutes the default for NULL.
func (r *Relation) ScanColumn(ctx *fn.Context, col, place int) plan.Expr {
	c := &r.Cols[col]
	if c.Computed != nil {
		return replaceColumns(c.Computed, r.ScanColumn(ctx, c.input, place))
	}
	ref := &plan.ColRef{Index: place, Name: c.Name, Typ: c.Typ}
	if !r.Defaulted || c.Pseudo != "" || c.Stored {
		return ref
	}
	f := &r.Table.Table.Schema.Fields[c.Source]
	if v, ok := pinotDefault(ctx, r.Table.Table.Config, f); ok && f.Type == c.Typ {
		return plan.OrElse(ref, &plan.Const{Value: v})
	}
	return ref
}
