package constraint

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestRoundingOfWideNumericsIsLimited(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	coerce := func(v *column.Vector) (*column.Vector, error) {
		return Coerce(&fn.Context{Context: ctx}, &schema.Table{}, &schema.Field{Type: schema.Numeric}, v)
	}
	constant := column.NewConst(column.NumericValue(schema.Numeric, column.Numeric{Coef: column.Pow10(1000)}), 100)
	if v, err := coerce(constant); err != nil {
		t.Error(err)
	} else if v.N != constant.N || len(v.Data) > len(constant.Data) {
		t.Errorf("a constant of %d bytes became %d rows of %d bytes", len(constant.Data), v.N, len(v.Data))
	}
	cancel()
	if _, err := coerce(constant.Flatten()); sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want SQLSTATE %s", err, sqlerr.QueryCanceled)
	}
}
