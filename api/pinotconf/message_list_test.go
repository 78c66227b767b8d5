package pinotconf

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestMessagesAreBounded(t *testing.T) {
	names := make([]string, 1000)
	for i := range names {
		names[i] = fmt.Sprint("column", i)
	}
	parse := func(section string) ([]string, error) {
		_, _, _, warnings, err := ParsePinotTable([]byte(`{"tableName": "t_REALTIME", ` + section + `}`))
		return warnings, err
	}
	warnings, _ := parse(`"tableIndexConfig": {"bloomFilterConfigs": {"` + strings.Repeat("a", 100_000) + `": {"` + strings.Join(names, `": 1, "`) + `": 1}}}`)
	_, parseErr := parse(`"fieldConfigList": [` + strings.Repeat("1, ", 999) + `1]`)
	cfg := &schema.TableConfig{Indexing: schema.IndexingConfig{NoDictionary: names}}
	validateErr := Validate(cfg, &schema.Schema{Fields: []schema.Field{{Name: "column", Type: schema.Int32}}})
	for _, text := range []string{strings.Join(warnings, "\n"), fmt.Sprint(parseErr), fmt.Sprint(validateErr)} {
		if len(text) > maxMessageBytes || !strings.HasSuffix(text, " more") || strings.Count(text, "did you mean") > 10 {
			t.Errorf("%d bytes of messages: %.200s", len(text), text)
		}
	}
	_, err := parse(`"ingestionConfig": {"streamIngestionConfig": {"streamConfigMaps": [` + strings.Repeat(`{"streamType": "kafka"}, `, schema.MaxTopics) + `{}]}}`)
	if text := fmt.Sprint(err); !strings.Contains(text, "at most") || strings.Contains(text, "listed twice") {
		t.Errorf("too many streams must not be compared with each other: %.200s", text)
	}
}
