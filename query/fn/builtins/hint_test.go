package builtins

import (
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The "Did you mean" hint for an unknown function must not suggest the name that was typed, or a
// function that exists only in the other dialect.
func TestUnknownFunctionHints(t *testing.T) {
	f := func(name string, d fn.Dialect, want string) {
		t.Helper()
		var e *sqlerr.Error
		if err := undefined(name, []schema.Type{schema.Text}, d); !errors.As(err, &e) || !strings.Contains(e.Hint, want) {
			t.Errorf("%s in %v: %v, want %q", name, d, err, want)
		}
	}
	f("json_extract_scalar", fn.Postgres, "SET dialect = pinot")
	f("json_extract_scalr", fn.Pinot, `"jsonextractscalar"`)
	f("uper", fn.Postgres, `"upper"`)
}
