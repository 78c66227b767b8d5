package ndjson_test

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/internal/json/ndjson"
)

func TestAppendValue(t *testing.T) {
	f := func(doc, want string, wantErr error) {
		t.Helper()
		if got, err := ndjson.AppendValue(nil, []byte(doc)); string(got) != want || !errors.Is(err, wantErr) {
			t.Errorf("%q: got %q, %v; want %q, %v", doc, got, err, want, wantErr)
		}
	}
	f(`{"a": [null, "{}"]}`, `{"a": [null, "{}"]}`, nil)
	f(`"{a}"`, `"{a}"`, nil)
	f("[1,\n2]", `"[1,\n2]"`, nil)
	f(" {}", `" {}"`, nil)
	f("null", "", ndjson.ErrNull)
	f(`" \u005b1]"`, "", ndjson.ErrEmbedded)
	f("1\n", "", ndjson.ErrWhitespace)
	f(`["\ud800"]`, "", ndjson.ErrSurrogate)
}
