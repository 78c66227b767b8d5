package sysfn

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestExplodeACLLimits(t *testing.T) {
	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)}
	for item, code := range map[string]string{"a=?/b": sqlerr.InvalidText, "a=" + strings.Repeat("r", 100_000): sqlerr.OutOfMemory} {
		if _, err := explodeACL(ctx, []column.Value{hostile.List(schema.Text.AsList(), column.TextValue(item))}); err == nil || sqlerr.Code(err) != code {
			t.Errorf("%.10s: got %v, want SQLSTATE %s", item, err, code)
		}
	}
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		format_type(oid,int4) 1043; 14 => character varying(10)
		format_type(oid,int4) 99999; NULL => ???
		oidvectortypes(oidvector) 23 25 => integer, text
		to_regtype(text) nosuch => NULL
		pg_size_pretty(int8) 10239 => 10239 bytes
		pg_size_pretty(int8) 10240 => 10 kB
		pg_size_bytes(text) 1.5 MB => 1572864
		pg_size_bytes(text) 1 XB => ERROR 22023
		-(pg_lsn,pg_lsn) 1/0; 0/FFFFFFFF => 1
		current_setting(text) timezone => ERROR 0A000
		nextval(regclass) 1 => ERROR 0A000
	`)
}
