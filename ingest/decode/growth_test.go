package decode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestGrowthIsLimited(t *testing.T) {
	f := func(fields []schema.Field, text string) {
		t.Helper()
		d, record := decoderOf(t, "json", Options{}, fields...), ingest.Record{Value: []byte(text)}
		var out ingest.Decoded
		if d.Decode([]ingest.Record{record, record}, &out); !out.TooLarge {
			t.Error("the batch was not split")
		}
		if d.Decode([]ingest.Record{record}, &out); len(out.Rejected) != 1 || !strings.Contains(out.Rejected[0].Reason, reasonGrowth) {
			t.Errorf("got the rejections %v", out.Rejected)
		}
	}
	f([]schema.Field{{Name: "a", Type: schema.Type{ID: schema.TypeChar, Length: 10_000_000}.AsList()}}, `{"a":[1,2,3,4,5,6,7,8]}`)
	var copies []schema.Field
	for i := range 80 {
		copies = append(copies, schema.Field{Name: fmt.Sprint("c", i), Type: schema.Text, Path: "$.a"})
	}
	f(copies, `{"a":"`+strings.Repeat("x", 1<<20)+`"}`)
}

func TestDeepPathIsRejected(t *testing.T) {
	if _, err := parseSteps("$" + strings.Repeat(".a", maxPathSteps+1)); err == nil {
		t.Error("the path was accepted")
	}
}
