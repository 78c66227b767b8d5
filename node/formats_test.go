//go:build integration

package node

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"
)

// TestFormatsOverKafka ingests Protobuf, CSV and Debezium Avro, including invalid records, from the
// broker at ALLUVIUM_TEST_KAFKA.
func TestFormatsOverKafka(t *testing.T) {
	brokers := os.Getenv("ALLUVIUM_TEST_KAFKA")
	if brokers == "" {
		t.Fatal("ALLUVIUM_TEST_KAFKA is not set; scripts/services/kafka.sh starts a broker")
	}
	kafka, err := kgo.NewClient(kgo.SeedBrokers(brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/schemas/ids/1":
			fmt.Fprintf(w, `{"schemaType":"PROTOBUF","schema":%q}`,
				`syntax = "proto3"; message Order { int64 id = 1; string city = 2; double price = 3; repeated string tags = 4; }`)
		case "/schemas/ids/2":
			fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"Envelope","fields":[
				{"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"id","type":"long"},{"name":"city","type":"string"}]}]},
				{"name":"after","type":["null","Value"]},
				{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"ts_ms","type":"long"}]}},{"name":"op","type":"string"}]}`)
		default:
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"error_code":40403}`)
		}
	}))
	defer registry.Close()
	c := newBatchCluster(t)
	table := func(name, columns, options string, values ...[]byte) {
		topic := fmt.Sprintf("%s-%d", name, time.Now().UnixNano())
		if _, err := kadm.NewClient(kafka).CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		var records []*kgo.Record
		// Backdate the records, so that an unknown schema ID is rejected at once instead of after
		// the registry client's grace period.
		for _, v := range values {
			records = append(records, &kgo.Record{Topic: topic, Value: v, Timestamp: time.Now().Add(-time.Minute)})
		}
		if err := kafka.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		script(t, c.connect(), fmt.Sprintf(
			`CREATE TABLE %s (%s) WITH (stream = kafka, stream.topic = '%s', stream.brokers = '%s', stream.start = smallest, %s)`,
			name, columns, topic, brokers, options))
	}
	refused := func(name string, n int64) {
		t.Helper()
		c.eventually("SELECT count(*) FROM system.ingestion_errors WHERE table_name LIKE '"+name+"%'", n)
		c.checkAudit(name)
	}
	framed := func(id uint32) []byte { return binary.BigEndian.AppendUint32([]byte{0}, id) }
	registered := fmt.Sprintf(`"stream.kafka.decoder.prop.schema.registry.rest.url" = '%s'`, registry.URL)

	var orders [][]byte
	for id := range uint64(500) {
		b := protowire.AppendVarint(append(framed(1), 0, 1<<3), id)
		b = protowire.AppendString(append(b, 2<<3|2), fmt.Sprint("c", id%2))
		b = protowire.AppendFixed64(append(b, 3<<3|1), math.Float64bits(0.5))
		orders = append(orders, protowire.AppendString(append(b, 4<<3|2), "new"), framed(1000+uint32(id)))
	}
	table("proto", "id bigint, city text, price float8, tags text[]", "stream.decoder = protobuf, "+registered, append(orders, orders[0][:9])...)

	table("cells", "id int, city text, tags int[]",
		`stream.decoder = csv, "stream.kafka.decoder.prop.header" = 'id,city,tags', "stream.kafka.decoder.prop.multiValueDelimiter" = ';'`,
		[]byte(`1,"a,b",1;2`), []byte("x,c,3"), []byte("2,c,3\n3,,4"), []byte("4"))

	change := func(op string, id int64, city string) []byte {
		text := func(b []byte, s string) []byte { return append(binary.AppendVarint(b, int64(len(s))), s...) }
		row, b := text(binary.AppendVarint([]byte{2}, id), city), framed(2)
		if op == "d" {
			b = append(append(b, row...), 0)
		} else {
			b = append(append(b, 0), row...)
		}
		return text(binary.AppendVarint(b, 1_700_000_000_000), op)
	}
	table("changes", "id bigint, city text, __deleted boolean, PRIMARY KEY (id)",
		`stream.decoder = debezium, mode = upsert, deleted_by = '__deleted', `+registered,
		change("r", 1, "Bonn"), change("c", 2, "Rome"), change("u", 1, "Oslo"), framed(2), change("d", 2, "Rome"), nil, change("c", 4, "Oslo"))

	c.eventually("SELECT (sum(id) + sum(price))::bigint FROM proto WHERE city = 'c1' AND tags[1] = 'new'", 250*250+125)
	refused("proto", 501)
	c.eventually("SELECT sum(id * tags[1]) FROM cells WHERE city IS NULL OR city IN ('a,b', 'c')", 1+6+12)
	refused("cells", 2)
	c.eventually("SELECT sum(id)::bigint FROM changes WHERE city = 'Oslo'", 5)
	c.eventually("SELECT count(*) FROM changes", 2)
	refused("changes", 1)
}
