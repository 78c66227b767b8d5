package node

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func gzipText(s string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(s))
	w.Close()
	return b.String()
}

// TestRecordFormatOptions checks that the table options for record formats reach the decoders.
func TestRecordFormatOptions(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel()
	conn := login(t, startSecuredNode(t, nil), "admin")
	create := func(table, options string) (produce func(values ...string)) {
		s := newOrderStream(t)
		script(t, conn, fmt.Sprintf("CREATE TABLE %s WITH (stream = kafka, stream.topic = orders, stream.brokers = '%s' %s)", table, s.addr, options))
		return func(values ...string) {
			for _, v := range values {
				if err := s.client.ProduceSync(t.Context(), kgo.StringRecord(v)).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	create("events (doc jsonb)", "")(`{"doc":1,"a":2}{"a":3}`, "{oops", `{"a":4}`)
	awaitAnswer(t, conn, "SELECT doc::text FROM events ORDER BY doc->>'a'", "{\"a\": 2, \"doc\": 1}\n{\"a\": 3}\n{\"a\": 4}")

	create("texts (doc json)", "")(`{"doc": { "a":  1 }}`)
	awaitAnswer(t, conn, "SELECT doc::text FROM texts", `{ "a":  1 }`)

	create("zipped (doc jsonb)", ", paths = 'doc = doc', stream.compression = gzip")(gzipText(strings.Repeat(" ", 9<<20)), gzipText(`{"doc":1}`))
	awaitAnswer(t, conn, "SELECT doc::text FROM zipped", "1")

	create(`logs (logGroup text, "timestamp" timestamp, message jsonb)`, ", stream.decoder = cloudwatch_logs")(gzipText(
		`{"messageType":"DATA_MESSAGE","logGroup":"g","logEvents":[{"timestamp":"x"},{"message":"\u0000"},{"id":"1","timestamp":1432826855000,"message":"{\"level\":\"warn\"}"}]}`))
	awaitAnswer(t, conn, `SELECT loggroup, "timestamp"::text, message->>'level' FROM logs`, "g|2015-05-28 15:27:35|warn")

	create("periods (id int, vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		", stream.decoder = cloudwatch_logs, stream.start = smallest")(
		`{"messageType":"DATA_MESSAGE","logEvents":[{"id":1,"vf":"1990-01-02","vt":"1990-01-01"},{"id":"x"},{"id":2,"vf":"1990-01-01"}]}`)
	awaitAnswer(t, conn, "SELECT id FROM periods", "2")
	awaitAnswer(t, conn, "SELECT count(*) FROM system.ingestion_errors WHERE reason LIKE 'log event %'", "4")

	glue := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"DataFormat":"AVRO","SchemaDefinition":%q}`, `{"type":"record","name":"r","fields":[{"name":"x","aliases":["a"],"type":"int"}]}`)
	}))
	defer glue.Close()
	create("registered (a int, b int)", strings.ReplaceAll(`, stream.decoder = avro, stream.registry = glue, avro_aliases = true,
		avro_reader_schema = '{"type":"record","name":"r","fields":[{"name":"b","type":"int","default":7}]}',
		"…region" = 'eu-west-1', "…accessKey" = 'access', "…secretKey" = 'secret', "…endpoint" = '`+glue.URL+"'",
		"…", "stream.kafka.decoder.prop."))("\x03\x000123456789abcdef\x02")
	awaitAnswer(t, conn, "SELECT a, b FROM registered", "1|7")

	produce, sent := create("growing (id int, extra jsonb)", ", unknown_fields = extra, auto_column_limit = 4"), 0
	testutil.Eventually(t, func() error {
		sent++
		produce(`{"id":1,"?":0,"a":null,"B":1,"c":"x","d":true}`)
		return checkAnswer(conn, "SELECT DISTINCT b::text, c, extra::text FROM growing WHERE b > 0", `1|x|{"?": 0, "a": null, "d": true}`)
	})
	awaitAnswer(t, conn, "SELECT sum(coalesce(b, (extra->>'B')::numeric))::int FROM growing", fmt.Sprint(sent))
}
