package privacy

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func open(rule schema.Protection) (*Column, error) {
	rule.Column = "c"
	cfg := &schema.TableConfig{Ingestion: schema.Ingestion{Privacy: []schema.Protection{rule}}}
	columns, err := Columns(cfg, &schema.Schema{Fields: []schema.Field{{Name: "c"}}})
	if err != nil {
		return nil, err
	}
	return columns[0], nil
}

func TestTreatmentsAreIdempotent(t *testing.T) {
	t.Setenv("PRIVACY_KEY", strings.Repeat("\x0b", 20))
	f := func(rule schema.Protection, in, want column.Value) {
		t.Helper()
		c, err := open(rule)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range []column.Value{in, want} {
			if got := c.Stored(x); got.Null != want.Null || got.I != want.I || string(got.B) != string(want.B) {
				t.Errorf("%+v of %+v: %+v", rule, x, got)
			}
		}
	}
	text, hash := column.TextValue, schema.Protection{Treatment: schema.TreatHash, Key: "${env:PRIVACY_KEY}"}
	f(hash, text("Hi There"), text("~b0344c61d8db38535ca8afceaf0bf12b")) // RFC 4231, case 1
	f(hash, column.NullValue(schema.Text), column.NullValue(schema.Text))
	f(schema.Protection{Treatment: schema.TreatDrop}, text("x"), column.NullValue(schema.Text))
	f(schema.Protection{Treatment: schema.TreatTruncate, Length: 2}, text("éèa"), text("éè"))
	step := func(typ schema.Type, step int, in, want int64) {
		t.Helper()
		f(schema.Protection{Treatment: schema.TreatTruncate, Step: step}, column.IntValue(typ, in), column.IntValue(typ, want))
	}
	step(schema.Int32, 10, 47, 40)
	step(schema.Int32, 10, -47, -50)
	step(schema.Int16, 10, math.MinInt16, -32760)
	step(schema.Int64, 10, math.MinInt64, -9223372036854775800)
	step(schema.Timestamp, 1000, 2_500_000, 2_000_000)
	step(schema.Timestamp, 1000, math.MaxInt64, math.MaxInt64)
	step(schema.Date, 7, 15, 14)
}

func TestKeys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.privacy-key")
	rule := schema.Protection{Treatment: schema.TreatHash, Key: "${file:" + file + "}"}
	for _, key := range []string{"", "too short", strings.Repeat("\x0b", 20) + "\n"} {
		if key != "" {
			if err := os.WriteFile(file, []byte(key), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		switch c, err := open(rule); {
		case len(key) < minKeyBytes:
			if !errors.Is(err, ErrKey) || strings.Contains(err.Error(), "too short") {
				t.Errorf("%q: %v", key, err)
			}
		case err != nil || !strings.HasPrefix(string(c.Stored(column.TextValue("Hi There")).B), "~b0344c61"):
			t.Error(err)
		}
	}
}
