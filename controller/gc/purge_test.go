package gc

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestPurgeErrorNamesUpsertFeature(t *testing.T) {
	stream := &schema.StreamConfig{}
	f := func(upsert *schema.UpsertConfig, want string) {
		t.Helper()
		def := &schema.Table{Config: &schema.TableConfig{Upsert: upsert, Stream: stream}}
		err := new(Collector).CheckUpsertPurge(&pb.Table{Name: "events"}, def, false)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that contains %q", err, want)
		}
	}
	f(&schema.UpsertConfig{Partial: true}, "uses partial upserts")
	f(&schema.UpsertConfig{Comparisons: []string{"a", "b"}}, "uses several comparison columns")
	stream.Decoder = "debezium"
	f(&schema.UpsertConfig{}, "uses change events")
}
