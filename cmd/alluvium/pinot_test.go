package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// pinotRecording holds responses recorded from Apache Pinot 1.5.1. To record them again, set:
//
//   - ALLUVIUM_TEST_PINOT to the comma-separated controller and broker URLs of an empty Pinot
//     cluster with one server. It must allow Groovy (controller.disable.ingestion.groovy=false),
//     and its controller and broker must use ZkBasicAuthAccessControlFactory.
//   - ALLUVIUM_TEST_KAFKA to the address of an empty Kafka cluster.
const pinotRecording = "testdata/pinot.json"

// pinotLogin authenticates Pinot's initial user. Every user's password equals the user name.
const pinotLogin = "Basic YWRtaW46YWRtaW4="

// pinotUsers are the users of Pinot's broker, with their privileges.
var pinotUsers = map[string]string{
	"everything": `"role":"USER"`,
	"some":       `"role":"USER","tables":["orders","stock"]`,
	"most":       `"role":"USER","excludeTables":["archive"]`,
	"writer":     `"role":"USER","tables":["orders"],"permissions":["CREATE"]`,
	"keeper":     `"role":"ADMIN","tables":["archive"]`,
}

type pinotResponse struct {
	Status int             `json:"status"`
	JSON   json.RawMessage `json:"json,omitempty"`
	File   []byte          `json:"file,omitempty"`
}

// testPinot replays the responses of Pinot's controller and broker, and provides a Kafka cluster
// with the records that Pinot consumed.
type testPinot struct {
	t       *testing.T
	url     string
	kafka   *kgo.Client
	brokers string
	noFiles atomic.Bool // makes segment downloads fail

	controller, broker string // URLs of the real Pinot when recording, else ""
	mu                 sync.Mutex
	responses          map[string]pinotResponse // keyed by request path, or by SQL text for queries
}

func (p *testPinot) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func startPinot(t *testing.T) *testPinot {
	p := &testPinot{t: t, responses: map[string]pinotResponse{}, brokers: os.Getenv("ALLUVIUM_TEST_KAFKA")}
	if p.controller, p.broker, _ = strings.Cut(os.Getenv("ALLUVIUM_TEST_PINOT"), ","); p.controller == "" {
		kafka, err := kfake.NewCluster(kfake.NumBrokers(1))
		p.must(err)
		t.Cleanup(kafka.Close)
		p.brokers = kafka.ListenAddrs()[0]
		raw, err := os.ReadFile(pinotRecording)
		p.must(err)
		p.must(json.Unmarshal(bytes.ReplaceAll(raw, []byte("kafka:9092"), []byte(p.brokers)), &p.responses))
	}
	p.fillTopics()
	if p.controller != "" {
		p.createTables()
		t.Cleanup(p.save)
	}
	// Simulate retention: delete the first 6 of each partition's 11 orders.
	var forgotten kadm.Offsets
	forgotten.AddOffset("orders", 0, 6, -1)
	forgotten.AddOffset("orders", 1, 6, -1)
	deleted, err := kadm.NewClient(p.kafka).DeleteRecords(t.Context(), forgotten)
	p.must(err)
	p.must(deleted.Error())
	srv := httptest.NewServer(p)
	t.Cleanup(srv.Close)
	p.url = srv.URL
	return p
}

func (p *testPinot) fillTopics() {
	var err error
	p.kafka, err = kgo.NewClient(kgo.SeedBrokers(p.brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	p.must(err)
	p.t.Cleanup(p.kafka.Close)
	for topic, partitions := range map[string]int32{"orders": 2, "eu": 1, "us": 1, "visits": 1} {
		_, err := kadm.NewClient(p.kafka).CreateTopic(p.t.Context(), partitions, 1, nil, topic)
		p.must(err)
	}
	for id := range 22 {
		p.produce("orders", int32(id%2), id)
	}
	p.produce("eu", 0, 0, 1, 2, 3, 4)
	p.produce("us", 0, 100, 101, 102)
	p.produce("visits", 0, 1, 2, 3, 4, 5)
}

// event returns a record whose timestamp is id days after a fixed time. Some records have no
// country.
func event(id int) []byte { return eventAt(id, 1_700_000_000_000+id*dayMillis) }

const dayMillis = 86_400_000

// dayOf returns the start of an event's day in Unix milliseconds.
func dayOf(id int) int { return (1_700_000_000_000/dayMillis + id) * dayMillis }

func eventAt(id, ts int) []byte {
	country := fmt.Sprintf(`"country": "c%d", `, id%3)
	if id%5 == 4 {
		country = ""
	}
	return fmt.Appendf(nil, `{"id": %d, %s"amount": %d.25, "tags": ["a", "t%d"], "ts": %d}`+"\n", id, country, id, id%4, ts)
}

func (p *testPinot) produce(topic string, partition int32, ids ...int) {
	p.t.Helper()
	for _, id := range ids {
		p.must(p.kafka.ProduceSync(p.t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: event(id)}).FirstErr())
	}
}

func (p *testPinot) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	key := struct{ SQL string }{r.URL.RequestURI()}
	user, password, _ := r.BasicAuth()
	if user == "" || user != password || r.Method != http.MethodGet && (r.URL.Path != "/query/sql" || json.Unmarshal(body, &key) != nil) {
		p.t.Errorf("Pinot got %s %s with the login %q", r.Method, r.URL, r.Header.Get("Authorization"))
	}
	if user != "admin" {
		key.SQL = user + ": " + key.SQL
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.controller != "" {
		p.responses[key.SQL] = p.call(r.Method, r.URL.RequestURI(), r.Header, body)
	}
	a, ok := p.responses[key.SQL]
	if !ok {
		p.t.Errorf("no answer of Pinot to %s is recorded", key.SQL)
	}
	if !ok || a.File != nil && p.noFiles.Load() {
		a = pinotResponse{Status: http.StatusInternalServerError}
	}
	w.WriteHeader(a.Status)
	w.Write(append(a.JSON[:len(a.JSON):len(a.JSON)], a.File...))
}

// call sends a request to the real Pinot.
func (p *testPinot) call(method, path string, header http.Header, body []byte) (a pinotResponse) {
	base := p.controller
	if path == "/query/sql" {
		base = p.broker
	}
	req, _ := http.NewRequest(method, base+path, bytes.NewReader(body))
	req.Header = http.Header{
		"Content-Type":  header["Content-Type"],
		"Accept":        header["Accept"],
		"Authorization": {cmp.Or(header.Get("Authorization"), pinotLogin)},
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return pinotResponse{Status: http.StatusBadGateway, File: []byte(err.Error())}
	}
	defer res.Body.Close()
	a.Status = res.StatusCode
	if a.File, _ = io.ReadAll(res.Body); json.Valid(a.File) {
		a.JSON, a.File = a.File, nil
	}
	return a
}

func (p *testPinot) save() {
	out := []byte("{")
	for _, key := range slices.Sorted(maps.Keys(p.responses)) {
		line, err := json.Marshal(map[string]pinotResponse{key: p.responses[key]})
		p.must(err)
		out = fmt.Appendf(out, "\n%s,", line[1:len(line)-1])
	}
	out = append(bytes.TrimSuffix(out, []byte(",")), "\n}\n"...)
	p.must(os.WriteFile(pinotRecording, bytes.ReplaceAll(out, []byte(p.brokers), []byte("kafka:9092")), 0o644))
}

// until repeats a request to the real Pinot until the response contains want.
func (p *testPinot) until(want, method, path, kind, body string) {
	p.t.Helper()
	for end := time.Now().Add(3 * time.Minute); ; time.Sleep(time.Second) {
		a := p.call(method, path, http.Header{"Content-Type": {kind}}, []byte(body))
		if a.Status == http.StatusOK && bytes.Contains(a.JSON, []byte(want)) {
			return
		}
		if time.Now().After(end) || a.Status == http.StatusBadRequest {
			p.t.Fatalf("%s %s: %d %s%s", method, path, a.Status, a.JSON, a.File)
		}
	}
}

// createTables creates the tables in the real Pinot and waits until it has ingested all records.
func (p *testPinot) createTables() {
	const jsonType = "application/json"
	var all struct{ Instances []string }
	p.must(json.Unmarshal(p.call("GET", "/instances", nil, nil).JSON, &all))
	for _, id := range all.Instances {
		if strings.HasPrefix(id, "Server_") {
			p.until("", "PUT", "/instances/"+id+"/updateTags?tags=DefaultTenant_OFFLINE,DefaultTenant_REALTIME,shop_REALTIME", jsonType, "")
		}
	}
	columns := func(name string) {
		p.until("", "POST", "/schemas", jsonType, `{"schemaName":"`+name+
			`","dimensionFieldSpecs":[{"name":"id","dataType":"INT"},{"name":"country","dataType":"STRING"},
			{"name":"tags","dataType":"STRING","singleValueField":false}],"metricFieldSpecs":[{"name":"amount","dataType":"DOUBLE"},{"name":"cents","dataType":"LONG"}],
			"dateTimeFieldSpecs":[{"name":"ts","dataType":"LONG","format":"1:MILLISECONDS:EPOCH","granularity":"1:MILLISECONDS"}]}`)
	}
	table := func(name, tenant, transform string, segmentRows int, topics ...string) {
		columns(name)
		typ, task, ingestion := "OFFLINE", "", fmt.Sprintf(`"transformConfigs":[{"columnName":"cents","transformFunction":%q}]`, transform)
		var streams []string
		for _, topic := range topics {
			streams = append(streams, fmt.Sprintf(`{"streamType":"kafka","stream.kafka.topic.name":%q,"stream.kafka.broker.list":%q,
				"stream.kafka.consumer.factory.class.name":"org.apache.pinot.plugin.stream.kafka30.KafkaConsumerFactory",
				"stream.kafka.decoder.class.name":"org.apache.pinot.plugin.inputformat.json.JSONMessageDecoder","stream.kafka.consumer.prop.auto.offset.reset":"smallest",
				"realtime.segment.flush.threshold.rows":"0","realtime.segment.flush.threshold.segment.rows":"%d"}`, topic, p.brokers, segmentRows))
		}
		if len(streams) > 0 {
			typ, ingestion = "REALTIME", ingestion+`,"streamIngestionConfig":{"streamConfigMaps":[`+strings.Join(streams, ",")+"]}"
		}
		if name == "moved" && typ == "REALTIME" {
			task = `,"task":{"taskTypeConfigsMap":{"RealtimeToOfflineSegmentsTask":{"bucketTimePeriod":"1d","roundBucketTimePeriod":"1d","mergeType":"rollup"}}}`
		}
		p.until("", "POST", "/tables?validationTypesToSkip=TASK", jsonType,
			fmt.Sprintf(`{"tableName":%q,"tableType":%q,"segmentsConfig":{"timeColumnName":"ts","replication":"1"},
			"tenants":{"server":%q},"tableIndexConfig":{"invertedIndexColumns":["country"]},"metadata":{},"ingestionConfig":{%s}%s}`,
				name, typ, tenant, ingestion, task))
	}
	push := func(name string, records ...[]byte) {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		w, err := form.CreateFormFile("file", "rows.json")
		p.must(err)
		w.Write(bytes.Join(records, nil))
		p.must(form.Close())
		p.until("", "POST",
			"/ingestFromFile?tableNameWithType="+name+"_OFFLINE&batchConfigMapStr="+url.QueryEscape(`{"inputFormat":"json"}`),
			form.FormDataContentType(), body.String())
	}
	const cents = "amount * 100"
	table("orders", "shop", cents, 4, "orders")
	table("regions", "DefaultTenant", cents, 2, "eu", "us")
	table("recent", "DefaultTenant", cents, 100, "eu", "us")
	table("everything", "DefaultTenant", cents, 2, "eu")
	table("visits", "DefaultTenant", cents, 2, "visits")
	table("visits", "DefaultTenant", cents, 0)
	table("archive", "DefaultTenant", cents, 0)
	table("clicks", "DefaultTenant", "Groovy({amount * 100}, amount)", 0)
	push("visits", event(0), event(1), event(2))
	push("archive", event(7), event(8), event(9))

	// Simulate a Pinot minion that has moved two days of rows to the OFFLINE table, and has
	// uploaded the third day's segment without advancing the watermark yet.
	table("moved", "DefaultTenant", cents, 2, "visits")
	table("moved", "DefaultTenant", cents, 0)
	push("moved", eventAt(1, dayOf(1)), eventAt(2, dayOf(2)))
	push("moved", eventAt(3, dayOf(3)))
	var cluster struct{ ClusterName string }
	p.must(json.Unmarshal(p.call("GET", "/cluster/info", nil, nil).JSON, &cluster))
	p.until("", "PUT", "/zk/put?path=/"+cluster.ClusterName+"/PROPERTYSTORE/MINION_TASK_METADATA/moved_REALTIME/RealtimeToOfflineSegmentsTask", jsonType,
		fmt.Sprintf(`{"id":"moved_REALTIME","simpleFields":{"watermarkMs":"%d"}}`, dayOf(3)))

	for name, rest := range map[string]string{
		"stock": `"visits_OFFLINE":{}}`,
		"history": `"orders_REALTIME":{}},"refRealtimeTableName":"orders_REALTIME",
			"timeBoundaryConfig":{"boundaryStrategy":"min","parameters":{"includedTables":["archive_OFFLINE"]}}`,
	} {
		columns(name)
		p.until("", "POST", "/logicalTables", jsonType,
			`{"tableName":"`+name+
				`","brokerTenant":"DefaultTenant","refOfflineTableName":"archive_OFFLINE","physicalTableConfigMap":{"archive_OFFLINE":{},`+rest+"}")
	}
	for name, rights := range pinotUsers {
		p.until("", "POST", "/users", jsonType, fmt.Sprintf(`{"username":%q,"password":%[1]q,"component":"BROKER",%s}`, name, rights))
	}
	for name, rows := range map[string]int{
		"orders": 22, "regions": 8, "recent": 8, "everything": 5, "visits": 6, "archive": 3,
		"moved_REALTIME": 5, "stock": 6, "history": 15,
	} {
		p.until(fmt.Sprintf(`"rows":[[%d]]`, rows), "POST", "/query/sql", jsonType, `{"sql":"SELECT COUNT(*) FROM `+name+`"}`)
	}
}
