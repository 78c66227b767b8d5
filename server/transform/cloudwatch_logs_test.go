package transform

import (
	"regexp"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestInvalidLogEventIsRejectedAlone(t *testing.T) {
	record := func(events ...string) string {
		return `{"messageType":"DATA_MESSAGE","logGroup":"g","logEvents":[` + strings.Join(events, ",") + `]}`
	}
	const first, last = `{"n":1}`, `{"n":2}`
	for _, ingestion := range []string{"", transforms("n", "fromDateTime(message, 'yyyy')")} {
		tab := table(t, "logGroup:STRING n:LONG!", ingestion)
		tab.Config.Stream.Format = schema.RecordFormat{Compression: "auto", CloudWatchLogs: true}
		d := newDecoder(t, tab)
		for _, bad := range []string{`{"n":"x"}`, `{"message":"soon"}`, `{"n":3,"s":"\ud800"}`, "{\"n\":3,\"s\":\"\xff\"}", "{}", "1",
			`{"n":3,"s":` + strings.Repeat("[", 999) + strings.Repeat("]", 999) + "}"} {
			records := []ingest.Record{
				{Value: []byte(record())}, {Value: []byte("{")}, {}, {Value: []byte(record(first, bad, last, bad))},
				{Value: []byte(record(last))},
			}
			want := regexp.MustCompile(`^\nrefused: malformed .*\n\ng\|1; g\|2refused: log event 2: .*refused: log event 4: .*\ng\|2$`)
			for size := range records {
				if got := strings.Join(inBatches(t, d, records, size+1), "\n"); !want.MatchString(got) {
					t.Errorf("%.40s in batches of %d: got %q", bad, size+1, got)
				}
			}
		}
	}
}
