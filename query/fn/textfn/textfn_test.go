package textfn

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

func TestTrimWithLongCutset(t *testing.T) {
	cutset := column.TextValue(strings.Repeat("é", maxScannedCutset) + "ü")
	for name, want := range map[string]string{"btrim": "aé b", "ltrim": "aé bü", "rtrim": "üéaé b"} {
		if got, err := builtins.CallWithin(t, name, column.TextValue("üéaé bü"), cutset); err != nil || string(got.B) != want {
			t.Errorf("%s: got %q, %v, want %q", name, got.B, err, want)
		}
	}
}

func TestPadWithInvalidUTF8(t *testing.T) {
	got, err := builtins.CallWithin(t, "lpad", column.TextValue("a"), column.IntValue(schema.Int32, 5), column.TextValue("\x80"))
	if err != nil || string(got.B) != "a" {
		t.Errorf("got %q, %v", got.B, err)
	}
}
