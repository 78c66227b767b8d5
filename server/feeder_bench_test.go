package server

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

// BenchmarkFeed measures rows per CPU second for nested records of ten rows each, from the stream
// into a temporal table.
func BenchmarkFeed(b *testing.B) {
	const records, quotes = 50_000, 10
	c := newController(b, 2)
	c.start()
	c.stream.RandomizeBatches(4000)
	for i := range records {
		var q []string
		for k := range quotes {
			q = append(q, fmt.Sprintf(`{"field":"field-%d","px":%d,"from":"2024-01-%02d"}`, k, i*7%1000, 1+i%28))
		}
		c.stream.Add(uint32(i%2), fmt.Sprintf(`{"id":%d,"meta":{"source":"vendor-%d"},"quotes":[%s]}`, i%20_000, i%10, strings.Join(q, ",")))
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
		c.makeRates(name, "REALTIME", strings.ReplaceAll(fmt.Sprintf(rateStream, ""), `"150"`, `"5000000"`))
		eventually(b, "all rows", func() bool {
			t := c.srv.View().State().TableByName(name)
			if t.Written() < records*quotes {
				return false
			}
			taken := uint64(0)
			for _, x := range c.srv.consumers.All() {
				if seg := t.Segment(x.Name()); seg != nil {
					taken = seg.FirstSeq + x.Describe().Rows
				}
			}
			return taken == records*quotes
		})
		rows += records * quotes
	}
	b.ReportMetric(float64(rows)/(used()-from).Seconds(), "rows/cpu-s")
	b.ReportMetric(float64(rows)/b.Elapsed().Seconds(), "rows/s")
}
