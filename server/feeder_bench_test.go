package server

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// BenchmarkFeed measures rows per CPU second for nested records of ten rows each, from the stream
// into a temporal table.
func BenchmarkFeed(b *testing.B) {
	for _, size := range [][2]int{{1, 1}, {1, 16}, {4, 16}} {
		b.Run(fmt.Sprintf("servers=%d,buckets=%d", size[0], size[1]), func(b *testing.B) { benchmarkFeed(b, size[0], size[1]) })
	}
}

func benchmarkFeed(b *testing.B, size, buckets int) {
	const records, quotes, partitions = 300_000, 10, 4
	servers := startServers(b, size, partitions, func(*cluster) {})
	c := servers[0]
	c.stream.RandomizeBatches(4000)
	for i := range records {
		var q []string
		for k := range quotes {
			q = append(q, fmt.Sprintf(`{"field":"field-%d","px":%d,"from":"2024-01-%02d"}`, k, i*7%1000, 1+i%28))
		}
		c.stream.Add(uint32(i%partitions), fmt.Sprintf(`{"id":%d,"meta":{"source":"vendor-%d"},"quotes":[%s]}`, i%20_000, i%10, strings.Join(q, ",")))
	}
	rows := uint64(0)
	used := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	b.ResetTimer()
	from := used()
	for n := 0; b.Loop(); n++ {
		name := fmt.Sprintf("fed%d", n)
		table := fmt.Sprintf(rateTable, name, "REALTIME", strings.ReplaceAll(fmt.Sprintf(rateStream, ""), `"150"`, `"5000000"`))
		if _, err := c.ctl.EnsureTable(b.Context(), fmt.Appendf(nil, rateSchema, name), fmt.Appendf(nil, `{"buckets":%d,%s`, buckets, table[1:])); err != nil {
			b.Fatal(err)
		}
		eventually(b, "all rows", func() bool {
			t := c.srv.View().State().TableByName(name)
			if t.Written() < records*quotes {
				return false
			}
			taken := uint64(0)
			for _, s := range servers {
				for _, x := range s.srv.consumers.All() {
					if seg := t.Segment(x.Name()); seg != nil {
						taken += seg.FirstSeq - schema.BucketOfSeq(seg.FirstSeq).FirstSeq() + x.Describe().Rows
					}
				}
			}
			return taken == records*quotes
		})
		rows += records * quotes
	}
	b.ReportMetric(float64(rows)/(used()-from).Seconds(), "rows/cpu-s")
	b.ReportMetric(float64(rows)/b.Elapsed().Seconds(), "rows/s")
}
