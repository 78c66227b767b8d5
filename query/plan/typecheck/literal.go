package typecheck

import (
	"math"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Constant binds a literal. Strings and NULL stay untyped until they are used.
func (tc *Checker) Constant(c *pg.A_Const) (plan.Expr, error) {
	if c.Isnull {
		return &plan.Const{Value: column.NullValue(schema.Unknown)}, nil
	}
	switch v := c.Val.(type) {
	case *pg.A_Const_Ival:
		return &plan.Const{Value: column.IntValue(schema.Int32, int64(v.Ival.GetIval()))}, nil
	case *pg.A_Const_Fval:
		return tc.number(v.Fval.Fval, int(c.Location))
	case *pg.A_Const_Boolval:
		return &plan.Const{Value: column.BoolValue(v.Boolval.GetBoolval())}, nil
	case *pg.A_Const_Sval:
		return tc.StringLiteral(c), nil
	}
	v, err := textio.ParseText(tc.Ctx, []byte(c.GetBsval().GetBsval()), schema.Type{ID: schema.TypeBit})
	return &plan.Const{Value: v}, ErrorAt(err, int(c.Location))
}

// StringLiteral binds a string constant, which stays untyped until it is used.
func (tc *Checker) StringLiteral(c *pg.A_Const) *plan.Const {
	lit := &plan.Const{Value: column.BytesValue(schema.Unknown, []byte(c.GetSval().GetSval()))}
	tc.literals[lit] = int(c.Location)
	return lit
}

// number parses a numeric literal that does not fit int4. The type is int8 if it fits, otherwise
// numeric, or double precision in Pinot's dialect.
func (tc *Checker) number(text string, loc int) (plan.Expr, error) {
	if i, err := strconv.ParseInt(text, 0, 64); err == nil && !strings.ContainsAny(text, ".eE_") {
		if i == math.MinInt32 {
			// -2147483648 fits int4. The parser does not treat it as an int4 because the digits
			// alone overflow.
			return &plan.Const{Value: column.IntValue(schema.Int32, i)}, nil
		}
		return &plan.Const{Value: column.IntValue(schema.Int64, i)}, nil
	}
	text = strings.ReplaceAll(text, "_", "")
	if tc.Pinot() {
		f, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return nil, sqlerr.New(sqlerr.NumericOutOfRange, "number %s is out of range", text).At(loc)
		}
		return &plan.Const{Value: column.FloatValue(schema.Float64, f)}, nil
	}
	n, err := column.ParseNumeric(text)
	if err != nil {
		return nil, sqlerr.New(sqlerr.NumericOutOfRange, "value overflows numeric format").At(loc)
	}
	return &plan.Const{Value: column.NumericValue(schema.Numeric, n)}, nil
}

// integerConst returns an integer literal: int4 if it fits, otherwise int8.
func integerConst(v int64) *plan.Const {
	t := schema.Int32
	if v != int64(int32(v)) {
		t = schema.Int64
	}
	return &plan.Const{Value: column.IntValue(t, v)}
}
