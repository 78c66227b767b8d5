package sql

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestScriptOfManyTables(t *testing.T) {
	for _, kind := range []string{"", "TEMP", "GLOBAL TEMPORARY", "UNLOGGED"} {
		create := "CREATE " + kind + " TABLE t (n int);"
		if _, err := Parse(strings.Repeat(create, 1000), false); err != nil {
			t.Error(err)
		}
		if _, err := Parse(strings.Repeat(create, 20_000), false); sqlerr.Code(err) != sqlerr.StatementTooComplex {
			t.Errorf("%s got %v, want SQLSTATE 54001", create, err)
		}
	}
}
