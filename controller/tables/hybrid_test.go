package tables

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestHybridErrorNamesTheVersionedModel(t *testing.T) {
	plain := &schema.TableConfig{TimeColumn: "ts"}
	for want, c := range map[string]*schema.TableConfig{
		"temporalConfig": {TimeColumn: "ts", Temporal: &schema.Temporal{}},
		"upsertConfig":   {TimeColumn: "ts", Upsert: &schema.UpsertConfig{}},
	} {
		s := &schema.Schema{Name: "t"}
		for _, err := range []error{checkHybridPair(s, plain, c), checkHybridPair(s, c, plain)} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error about %s", err, want)
			}
		}
	}
}
