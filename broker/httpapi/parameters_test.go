package httpapi

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestCanceledRequestParsesNoParameter(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p := &stmt.Prepared{ParamTypes: []schema.Type{schema.Numeric}}
	if _, err := parameters(&fn.Context{Context: ctx}, p, []json.RawMessage{[]byte(`"invalid"`)}, nil); sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want a cancellation", err)
	}
}

func TestParametersMustBeText(t *testing.T) {
	p := &stmt.Prepared{ParamTypes: []schema.Type{schema.Text.AsList()}}
	for raw, valid := range map[string]bool{`[ "é", null , 1 ]`: true, `["\u0000"]`: false, `"{\u0000}"`: false, "[\"\xff\"]": false} {
		if _, err := parameters(&fn.Context{}, p, []json.RawMessage{[]byte(raw)}, nil); (err == nil) != valid {
			t.Errorf("%q: %v", raw, err)
		}
	}
}
