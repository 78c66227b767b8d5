package textio_test

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// FuzzParseText checks that parsing never panics and that text output round-trips.
func FuzzParseText(f *testing.F) {
	for _, s := range []string{"1", "-5", "1.50", "1e10", "NaN", "inf", "t", "2024-01-02", "2024-01-02 03:04:05.678+02",
		"Jan 5 2024 3pm", "1 year 2 mons -3 days 04:05:06", "P1Y2M3DT4H", `\xdead`, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
		`{"a":[1,2,{"b":null}]}`, `{1,"x y",NULL}`, "1 2 3", "{}", "infinity", "epoch", "0044-03-15 BC", "now", "24:00"} {
		for id := schema.TypeUnknown; id <= schema.TypeRecord; id++ {
			f.Add([]byte(s), uint8(id), false)
			f.Add([]byte(s), uint8(id), true)
		}
	}
	f.Fuzz(func(t *testing.T, s []byte, id uint8, list bool) {
		typ := schema.Type{ID: schema.TypeID(id%uint8(schema.TypeCount-1)) + 1, List: list}
		if typ.ID == schema.TypeInt2Vector || typ.ID == schema.TypeOIDVector {
			typ.List = false
		}
		ctx := &fn.Context{Context: context.Background(), Zone: "Europe/Paris"}
		v, err := textio.ParseText(ctx, s, typ)
		if err != nil {
			return
		}
		text := textio.FormatValue(ctx, v)
		again, err := textio.ParseText(ctx, []byte(text), typ)
		if err != nil {
			t.Fatalf("%s: %q parses, but its output %q does not: %v", typ, s, text, err)
		}
		if back := textio.FormatValue(ctx, again); back != text {
			t.Fatalf("%s: %q prints as %q and then as %q", typ, s, text, back)
		}
	})
}
