package server

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// BenchmarkReplicas measures CPU time per row and replica, from the stream to the committed file.
// The difference between one and two servers is the coordination overhead.
func BenchmarkReplicas(b *testing.B) {
	const rows, segments = 200_000, 4
	for _, servers := range []int{1, 2} {
		b.Run(fmt.Sprintf("servers %d", servers), func(b *testing.B) {
			var cpu time.Duration
			for range b.N {
				cpu += consumeAll(b, servers, rows, segments)
			}
			b.ReportMetric(float64(cpu.Nanoseconds())/float64(b.N*servers*rows*(segments+1)), "cpu-ns/row-and-copy")
		})
	}
}

// consumeAll returns the CPU time that the servers need to consume a backlog.
func consumeAll(b *testing.B, servers, rows, segments int) time.Duration {
	b.StopTimer()
	defer b.StartTimer()
	r := newReplicas(b, servers, 1, rows, "")
	r[0].stream.RandomizeBatches(5000)
	for _, c := range r {
		c.replica.held.Store(true)
	}
	for i := range segments + 1 {
		r[0].add(0, i*rows, rows)
	}
	before := processorTime()
	for _, c := range r {
		c.replica.held.Store(false)
	}
	eventually(b, "all is read and committed everywhere", func() bool {
		for _, c := range r {
			files, read := 0, 0
			for _, h := range c.srv.segments.All() {
				if seg := c.srv.env.View.State().Segment(h.TableID, h.Name); h.HasFile() && seg != nil && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
					files++
				}
				read += int(h.Info().Rows)
			}
			if files < segments || read < rows*(segments+1) {
				return false
			}
		}
		return true
	})
	took := processorTime() - before
	for _, c := range r {
		c.srv.Close()
	}
	return took
}

func processorTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
