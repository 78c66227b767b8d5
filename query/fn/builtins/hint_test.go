package builtins

import (
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// A hint must suggest neither the same name nor a function of another dialect.
func TestHintsOfUnknownFunctions(t *testing.T) {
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
