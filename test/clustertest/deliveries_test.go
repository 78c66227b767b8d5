//go:build integration

package clustertest

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/pages"
)

// TestBenchmarkIndices sends daily full compositions over four partitions to the table of the example. While
// a delivery lacks its last marker, the servers are killed, the table gets 8 buckets, it is altered, or rows are
// erased. The first day is published before all that, and is corrected and verified at the end.
func TestBenchmarkIndices(t *testing.T) {
	t.Parallel()
	const partitions, indices, bonds = 4, 50, 10
	audit := newAuditor(t)
	c, topic := Up(t, audit.clusterFlags()...), CreateTopic(t, partitions)
	conn, err := connect(t.Context(), c.Role("broker")[0].Addresses["pg"])
	must(t, err)
	defer conn.Close(t.Context())
	exec := func(sql string) {
		_, err := conn.Exec(t.Context(), sql)
		must(t, err)
	}
	page, err := os.ReadFile(filepath.Join(c.Root, "examples/benchmark-indices/README.md"))
	must(t, err)
	for _, b := range pages.Blocks(string(page)) {
		if strings.HasPrefix(b.Text, "CREATE TABLE streamed") {
			exec(strings.NewReplacer("localhost:9092", topic.Broker, "benchmark-indices", topic.Name).Replace(b.Text))
		}
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(topic.Broker), kgo.DefaultProduceTopic(topic.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer producer.Close()

	// Each day replaces one bond of every index, and sets all rates to the number of the day.
	dayAt := func(ctx context.Context, systemTime string) (day int, err error) {
		var rows, oldest int
		err = c.Query(ctx, "SELECT count(*), coalesce(min(rate), 0)::int, coalesce(max(rate), 0)::int FROM streamed "+systemTime+
			" FOR VALID_TIME AS OF '2024-12-31'", &rows, &oldest, &day)
		if err == nil && rows > 0 && (rows != indices*bonds || oldest != day) {
			c.Errorf(t, "a query %s sees %d rows of the days %d to %d", systemTime, rows, oldest, day)
		}
		return day, err
	}
	stopQueries := background(t, func(ctx context.Context) {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			_, _ = dayAt(ctx, "") // queries may fail while servers are down
		}
	})
	faults := []func(){
		func() {},
		func() {
			exec("CREATE VIEW levels AS SELECT index_id, round(avg(rate), 2) AS level FROM streamed GROUP BY index_id")
			exec("CREATE TAG 'day 1' ON streamed VALID_TIME DATE '2024-06-01'")
			audit.requestReceipt(c, "SELECT level FROM levels FOR TAG 'day 1' WHERE index_id = 'I7'")
			rewriteUnderLoad(t, c, "buckets = 8, bucket_key = 'index_id'", func() {})
		},
		func() {
			rewriteUnderLoad(t, c, "bucket_key = 'bond'", func() {
				leader, err := c.Leader(t.Context())
				must(t, err)
				for _, name := range []string{c.Role("minion")[0].Name, leader.Name} {
					c.Kill(t, name)
					c.Start(t, name)
				}
			})
			for _, p := range c.Role("server") {
				c.Kill(t, p.Name)
				c.Start(t, p.Name)
			}
		},
		func() { exec("ALTER TABLE streamed ADD COLUMN note text") },
		func() { exec("ERASE FROM streamed WHERE bond = 'none'") },
	}
	for i, fault := range faults {
		day := i + 1
		var records []*kgo.Record
		for n := range indices * bonds {
			records = append(records, &kgo.Record{Partition: int32(n % partitions), Value: fmt.Appendf(nil,
				`{"index":"I%d","constituents":[{"bond":"B%d","weight":10,"rate":%d,"from":"2024-06-0%[3]d"}]}`, n/bonds, day+n%bonds, day)})
		}
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Partition: p, Value: fmt.Appendf(nil, `{"commit":"day %d","full":["index_id"],"valid_from":"2024-06-0%[1]d"}`, day)})
		}
		must(t, producer.ProduceSync(t.Context(), records[:len(records)-1]...).FirstErr())
		time.Sleep(time.Second) // long enough for a wrong commit
		fault()
		must(t, producer.ProduceSync(t.Context(), records[len(records)-1]).FirstErr())
		until(t, "the delivery is visible", func() error {
			seen, err := dayAt(t.Context(), "")
			if err == nil && seen != day {
				err = fmt.Errorf("the table shows day %d, want %d", seen, day)
			}
			return err
		})
	}
	stopQueries()
	var commits []int64
	must(t, c.Query(t.Context(), "SELECT array_agg(commit ORDER BY commit) FROM system.commits WHERE author LIKE 'kafka:%'", &commits))
	if len(commits) != len(faults) {
		t.Errorf("%d deliveries became the commits %v", len(faults), commits)
	}
	for i, commit := range commits {
		if day, err := dayAt(t.Context(), fmt.Sprint("FOR SYSTEM_TIME AS OF VERSION ", commit)); err != nil || day != i+1 {
			t.Errorf("commit %d shows day %d, want %d (error: %v)", commit, day, i+1, err)
		}
	}
	exec("UPDATE streamed FOR PORTION OF VALID_TIME FROM '2024-06-01' TO '2024-06-02' SET rate = 2 WHERE index_id = 'I7' AND bond = 'B1'")
	var impact string
	must(t, conn.QueryRow(t.Context(), "SELECT string_agg(concat_ws(' ', t.tag, index_id, old_level, new_level), ', ') "+
		"FROM system.tags t, LATERAL (SELECT * FROM DIFF(levels, TAG (t.tag), COMMITTED)) d").Scan(&impact))
	if want := "day 1 I7 1.00 1.10"; impact != want {
		t.Errorf("the correction changes %q, want %q", impact, want)
	}
	audit.verifyReceipt(c, "1.00")
}

// rewriteUnderLoad changes the buckets of the example's table while one session writes rows of the year 2000 and
// another reads them. No statement may fail. disturb runs once the rewrite has begun.
func rewriteUnderLoad(t *testing.T, c *Cluster, options string, disturb func()) {
	run := func(sql string) []string {
		rows, err := Texts(t.Context(), c.Role("broker")[0].Addresses["pg"], sql)
		if err != nil {
			c.Errorf(t, "%s: %v", sql, err)
		}
		return rows
	}
	prefix := rand.Text()
	var written, slowestWrite, slowestRead atomic.Int64
	repeat := func(slowest *atomic.Int64, f func()) (stop func()) {
		return background(t, func(ctx context.Context) {
			for ctx.Err() == nil && !t.Failed() {
				begun := time.Now()
				f()
				slowest.Store(max(slowest.Load(), time.Since(begun).Milliseconds()))
			}
		})
	}
	read := func() {
		least := written.Load()
		rows := int64(len(run("SELECT bond FROM streamed WHERE bond LIKE '" + prefix + "%'")))
		if most := written.Load() + 1; rows < least || rows > most {
			c.Errorf(t, "a query sees %d rows, want %d to %d", rows, least, most)
		}
	}
	stopReads := repeat(&slowestRead, read)
	stopWrites := repeat(&slowestWrite, func() {
		run(fmt.Sprintf("PUT INTO streamed VALUES ('I%d', '%s%[1]d', 1, 1, '2000-01-01', '2001-01-01')", written.Load(), prefix))
		written.Add(1)
	})
	var alter sync.WaitGroup
	alter.Go(func() { run("ALTER TABLE streamed SET (" + options + ")") })
	time.Sleep(1500 * time.Millisecond)
	disturb()
	alter.Wait()
	stopWrites()
	stopReads()
	read()
	t.Logf("%s: %d writes; the slowest took %d ms, and the slowest query %d ms", options, written.Load(), slowestWrite.Load(), slowestRead.Load())
}

// auditor holds the files with which an outsider checks a figure.
type auditor struct {
	t   *testing.T
	dir string
}

func newAuditor(t *testing.T) auditor {
	a := auditor{t, t.TempDir()}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	must(t, err)
	must(t, os.WriteFile(a.dir+"/key.pem", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	must(t, os.WriteFile(a.dir+"/public.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o600))
	return a
}

func (a auditor) clusterFlags() []string {
	flag := "=--signing-key file:" + a.dir + "/key.pem"
	return []string{"CLUSTER_FLAGS_broker" + flag, "CLUSTER_FLAGS_controller" + flag}
}

func (a auditor) requestReceipt(c *Cluster, query string) {
	rows, err := Texts(a.t.Context(), c.Role("broker")[0].Addresses["pg"], "RECEIPT FOR "+query)
	must(a.t, err)
	must(a.t, os.WriteFile(a.dir+"/receipt.json", []byte(rows[0]), 0o600))
}

// verifyReceipt runs alluvium verify until the controllers have signed the table's latest definition.
func (a auditor) verifyReceipt(c *Cluster, figure string) {
	until(a.t, "the receipt verifies", func() error {
		cmd := exec.Command(cmp.Or(os.Getenv("ALLUVIUM_BIN"), "bin/alluvium"), "verify", "--deep-store", "s3://alluvium/cluster", "--s3-endpoint", c.S3,
			"--public-key", a.dir+"/public.pem", "--receipt", a.dir+"/receipt.json")
		cmd.Dir = c.Root
		cmd.Env = append([]string{"AWS_ACCESS_KEY_ID=alluvium", "AWS_SECRET_ACCESS_KEY=alluvium-secret", "AWS_REGION=us-east-1"}, os.Environ()...)
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), figure) {
			return errors.Join(err, errors.New(string(out)))
		}
		a.t.Logf("%s", out)
		return nil
	})
}
