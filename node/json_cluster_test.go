package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/security/keyring/keyfake"
)

// documentCluster has a Kafka table that stores each document as jsonb, as json and as text.
type documentCluster struct {
	*s3Cluster
	produce        func(...*kgo.Record)
	rows, replicas int64
}

func newDocumentCluster(t *testing.T, n *Node, replicas int64) *documentCluster {
	kafka, produce := startKafkaTopics(t, "docs")
	c := &documentCluster{s3Cluster: &s3Cluster{batchCluster: &batchCluster{Node: n, t: t}, conn: connect(t, n)}, produce: produce, replicas: replicas}
	c.post("/cluster/configs", `{"alluvium.tasks":"off","alluvium.merge.age":"0s","alluvium.snapshot.retention":"0s"}`)
	c.exec("SET result_cache = off")
	c.exec(fmt.Sprintf(`CREATE TABLE docs (at timestamp, b jsonb, j json, raw text) WITH (time_column = 'at', replication = %d,
		stream = kafka, stream.topic = docs, stream.brokers = '%s', stream.start = smallest)`, replicas, kafka))
	return c
}

// add produces 200 documents, of which one has a rare path.
func (c *documentCluster) add() {
	var records []*kgo.Record
	for i := range 200 {
		c.rows++
		doc := fmt.Sprintf(`{"n":%d,"u":{"k":"v%d"},"mix":%s,"l":[{"t":%d}]`, c.rows, i%4, []string{`1.50`, `"x"`, `null`, `7`}[i%4], i%3)
		if i == 5 {
			doc += `,"rare":true`
		}
		records = append(records, &kgo.Record{Value: fmt.Appendf(nil, `{"at":"2024-01-01 00:00:00","b":%s,"j":%[1]s,"raw":%[1]q}`, doc+"}")})
	}
	c.produce(records...)
	c.eventually("SELECT count(*) FROM docs", c.rows)
}

func (c *documentCluster) seal() {
	// Wait until every replica has consumed all records. Otherwise a lagging replica could seal the
	// segment at an earlier offset than queries have already seen.
	c.eventually(fmt.Sprintf("SELECT count(*) FROM system.consumers WHERE offset_text = '%d' AND table_name LIKE 'docs%%'", c.rows), c.replicas)
	c.post("/tables/docs/forceCommit", "")
	c.eventually("SELECT sum(rows)::bigint FROM system.segments WHERE state = 'DURABLE' AND table_name LIKE 'docs%'", c.rows)
}

// compare checks that queries on the jsonb and json columns return the same results as on the text
// column cast to that type. Each comparison is one statement, so both sides read the same rows.
func (c *documentCluster) compare() {
	c.t.Helper()
	for _, query := range []string{
		"SELECT DOC::text FROM docs",
		"SELECT DOC->'u'->>'k', DOC->>'mix', sum((DOC->>'n')::bigint) FROM docs GROUP BY 1, 2",
		"SELECT DOC->>'n', DOC->>'u' FROM docs WHERE DOC->>'rare' = 'true' OR DOC->>'mix' = '7'",
		"SELECT DOC::text FROM docs ORDER BY (DOC->>'n')::bigint DESC LIMIT 3",
		"SELECT e->>'t', count(*) FROM docs, TYPE_array_elements(DOC->'l') e GROUP BY 1",
	} {
		for column, typ := range map[string]string{"b": "jsonb", "j": "json"} {
			rows := func(doc string) string {
				return "(SELECT array_agg(r::text ORDER BY r::text) FROM (" + strings.NewReplacer("DOC", doc, "TYPE", typ).Replace(query) + ") r)"
			}
			if err := checkAnswer(c.conn, "SELECT "+rows(column)+" = "+rows("raw::"+typ), "t"); err != nil {
				c.t.Error(err)
			}
		}
	}
}

// TestJSONSubColumnsOnReplicas tests JSON paths that are stored as separate columns, on a table
// with two replicas. Results must stay correct as segments are sealed, merged, purged and moved to
// the deep store.
func TestJSONSubColumnsOnReplicas(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	deep := "file://" + t.TempDir()
	first := startSecuredNode(t, func(cfg *Config) { cfg.DeepStore = deep })
	cfg := testConfig(t)
	requirePassword(&cfg)
	cfg.DeepStore, cfg.Controllers = deep, []string{first.Addr("controller-grpc-addr")}
	second, err := StartServer(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(second.Close)
	awaitReady(t, second)

	c := newDocumentCluster(t, first, 2)
	c.add()
	c.seal()
	c.add()
	c.compare()
	c.seal()
	c.compare()
	awaitTextRows(t, c.conn, "SELECT column_name, rows FROM system.json_paths WHERE path IN ('$.n', '$.rare')", "b|400", "b|2", "j|400", "j|2")

	c.until("both segments have sub-columns", func() (bool, any) {
		trace := answer(c.conn, "EXPLAIN ANALYZE SELECT max(b->>'n'), max(j->>'n') FROM docs")
		return strings.Count(trace, "(b.n bigint, j.n bigint)") == 2, trace
	})

	c.add() // the newest sealed segment is never merged
	c.seal()
	c.task("/v1/tasks",
		`{"type":"MergeRollupTask","table":"docs","settings":{"all.mergeType":"concat","all.bucketTimePeriod":"1d","all.bufferTimePeriod":"0s"}}`)
	c.compare()
	c.task("/v1/tables/docs/purge", `{"where":"b->'u'->>'k' = 'v0' OR j->>'n' = '2' OR b ? 'rare'"}`)
	c.eventually("SELECT count(*) FROM docs", 446)
	c.compare()
	c.exec("ALTER TABLE docs SET (tiers = '1 week: s3')")
	awaitTrace(t, c.conn, "SELECT b FROM docs", "Deep Store: ")
	c.compare()
}

// TestEncryptedJSONSubColumns checks that JSON sub-columns (paths stored as separate columns) count
// toward the limit on decrypted memory.
func TestEncryptedJSONSubColumns(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	fake := keyfake.Start(t, "cluster")
	c := newDocumentCluster(t, startSecuredNode(t, func(cfg *Config) {
		cfg.Encryption = Encryption{DecryptedBytes: 1, Config: keyring.Config{ClusterKey: "aws-kms:cluster", KMSEndpoint: fake.URL}}
	}), 1)
	c.exec("CREATE TABLE notes (doc jsonb)")
	c.exec("INSERT INTO notes SELECT jsonb_build_object('note', md5(i::text)) FROM generate_series(1, 10000) i")
	c.post("/tables/notes/forceCommit", "")
	c.until("the file is read through the block cache", func() (bool, any) {
		c.expectInt("SELECT count(DISTINCT doc->>'note') FROM notes", 10000)
		_, metrics := get(t, "http://"+c.Addr("server-http-addr")+"/metrics")
		return !strings.Contains(metrics, "alluvium_server_decrypted_misses_total 0"), nil
	})
	c.add()
	c.seal()
	c.add()
	c.compare()
}
