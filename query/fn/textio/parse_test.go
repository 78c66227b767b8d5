package textio_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

func TestCanonicalText(t *testing.T) {
	for _, c := range []struct{ typ, in, want string }{
		{"bool", " YES ", "t"},
		{"int2", "32768", "ERROR 22003"},
		{"float8", "1000000000000000", "1e+15"},
		{"date", "Jan 8, 99 BC", "0099-01-08 BC"},
		{"date", "2023-02-29", "ERROR 22008"},
		{"timestamptz", "2024-07-01 12:00 Europe/Paris", "2024-07-01 10:00:00+00"},
		{"timetz", "4:05 PM -08:30", "16:05:00-08:30"},
		{"interval", "1.5 months ago", "-1 mons -15 days"},
		{"interval", "200000000 years", "ERROR 22008"},
		{"money", "(1234.5)", "-$1,234.50"},
		{"cidr", "10.1", "10.1.0.0/16"},
		{"varbit", "x1f", "00011111"},
		{"jsonb", `{"b":1,"a":2}`, `{"a": 2, "b": 1}`},
		{"text[]", `{ a b, null, "null"}`, `{"a b",NULL,"null"}`},
		{"regtype", "int4", "integer"},
	} {
		var got string
		if v, err := textio.ParseText(nil, []byte(c.in), pgtype.MustType(c.typ)); err != nil {
			got = "ERROR " + sqlerr.Code(err)
		} else {
			got = textio.FormatValue(nil, v)
		}
		if got != c.want {
			t.Errorf("%s %q: got %s, want %s", c.typ, c.in, got, c.want)
		}
	}
}
