package node

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/ingest/kpl"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// statementOf returns the SQL block with the given prefix from the Kinesis and MSK documentation.
func statementOf(t *testing.T, start string) string {
	t.Helper()
	return regexp.MustCompile("(?s)```sql\n(" + start + ".*?)```").FindStringSubmatch(readPage(t, "../docs/ingestion/kinesis-msk.md"))[1]
}

// TestKinesisOfAnotherAccount consumes aggregated records from an on-demand stream with an assumed
// role and enhanced fan-out, during resharding and permission changes.
func TestKinesisOfAnotherAccount(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const role = "arn:aws:iam::123456789012:role/reader"
	fake, err := kinesisfake.Start()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(fake, err)
	t.Cleanup(func() { fake.Close() })
	client := kinesis.New(kinesis.Options{Region: "us-east-1", BaseEndpoint: aws.String(fake.URL())})
	must(client.CreateStream(t.Context(), &kinesis.CreateStreamInput{
		StreamName:        new("clicks"),
		StreamModeDetails: &types.StreamModeDetails{StreamMode: types.StreamModeOnDemand},
	}))
	arn := fake.SetAccount("clicks", "123456789012")
	fake.AddRole(role, "agreed")

	n := start(t, testConfig(t))
	conn := connect(t, n)
	create := strings.Replace(statementOf(t, "CREATE TABLE clicks"),
		");", fmt.Sprintf(`, stream.flush_rows = 1000, stream.endpoint = '%s', stream.sts_endpoint = '%[1]s',
		stream.access_key = 'own-key', stream.secret_key = 'own-secret', stream.role_arn = '%s', stream.external_id = 'agreed')`, fake.URL(), role), 1)
	if _, err := conn.Exec(t.Context(), strings.Replace(create, "agreed", "guessed", 1)); !strings.Contains(fmt.Sprint(err), "sts:AssumeRole on "+role) {
		t.Errorf("with another external id: %v", err)
	}
	script(t, conn, create)

	rows := 0
	put := func(aggregates int) {
		t.Helper()
		entries := make([]types.PutRecordsRequestEntry, aggregates)
		for i := range entries {
			users := make([]kpl.Record, 3)
			for j := range users {
				rows++
				users[j] = kpl.Record{Key: []byte("hot"), Data: fmt.Appendf(nil, `{"at": "2024-01-01T00:00:00Z", "page": "%d"}`, rows)}
			}
			entries[i] = types.PutRecordsRequestEntry{Data: kpl.Pack(users), PartitionKey: new("hot")}
		}
		must(client.PutRecords(t.Context(), &kinesis.PutRecordsInput{StreamARN: &arn, Records: entries}))
	}
	until := func(query string, args ...any) {
		t.Helper()
		awaitAnswer(t, conn, fmt.Sprintf(query, args...), "t")
	}
	allRows := func() {
		t.Helper()
		awaitAnswer(t, conn, "SELECT count(*), count(DISTINCT page) FROM clicks", fmt.Sprintf("%d|%[1]d", rows))
	}
	const reads = " FROM system.stream_reads WHERE stream = 'clicks'"
	until("SELECT pushed_shards = 4 AND polled_shards = 0" + reads)
	for range 3 {
		put(500) // each batch is large enough to make the on-demand stream split a shard
	}
	put(1)
	allRows()
	until("SELECT pushed_shards > 4 AND polled_shards = 0 AND billing = 'ON_DEMAND' AND consumer LIKE 'alluvium-%%' AND dollars > 0" + reads)
	script(t, conn, statementOf(t, "SELECT stream"))
	if _, metrics := get(t, "http://"+n.Addr("server-http-addr")+"/metrics"); !strings.Contains(metrics,
		`alluvium_server_stream_read_bytes_total{stream="clicks",way="pushed"}`) {
		t.Error("the metrics lack the stream")
	}

	// A table that starts at the latest position gets no old records, even from child shards.
	script(t, conn, strings.NewReplacer("TABLE clicks", "TABLE later", "stream.flush_rows", "stream.start = 'largest', stream.flush_rows").Replace(create))
	until("SELECT count(*) > 0 FROM system.consumers WHERE table_name = 'later' AND partition >= 0")
	put(1)
	until("SELECT count(*) = 3 FROM later")

	fake.FailAlways("SubscribeToShard", "AccessDeniedException")
	fake.FailAlways("GetRecords", "AccessDeniedException")
	put(10)
	until("SELECT count(*) > 0 FROM system.consumers WHERE state = 'RETRYING' AND error LIKE '%%missing permission kinesis:GetRecords%%'")
	if _, health := get(t, "http://"+n.Addr("server-http-addr")+"/health?format=json"); !strings.Contains(health, "missing permission kinesis:") {
		t.Errorf("health: %s", health)
	}
	fake.ExpireSessions()
	fake.FailAlways("GetRecords", "")
	allRows()
	until("SELECT note LIKE '%%missing permission kinesis:SubscribeToShard%%'" + reads)
	if got := fake.Consumers("clicks"); len(got) != 1 {
		t.Errorf("consumers %v", got)
	}
}

func TestSCRAMBySQL(t *testing.T) {
	testutil.Slow(t)
	t.Setenv("KAFKA_PASSWORD", "s3cret")
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "alluvium", "s3cret"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	cfg := testConfig(t)
	cfg.SecretEnv = []string{"KAFKA_"}
	n := start(t, cfg)
	conn := connect(t, n)
	create := regexp.MustCompile(`b-1\.[^']*`).ReplaceAllString(statementOf(t, "CREATE TABLE orders"), c.ListenAddrs()[0])
	script(t, conn, strings.Replace(create, "SASL_SSL", "SASL_PLAINTEXT", 1))
	awaitAnswer(t, conn, "SELECT last_response_at IS NOT NULL FROM system.consumers", "t")
}
