//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/pages"
)

// TestBenchmarkIndices sends daily full compositions over four partitions to the table of the example. While
// a delivery lacks its last marker, the servers are killed, the table is altered, or rows are erased.
func TestBenchmarkIndices(t *testing.T) {
	t.Parallel()
	const partitions, indices, bonds = 4, 50, 10
	c, topic := Up(t), CreateTopic(t, partitions)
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
}
