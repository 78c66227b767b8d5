package rowpath

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// BenchmarkRestore recovers a consuming segment of ten million rows from its files, as a server
// does after a crash.
func BenchmarkRestore(b *testing.B) {
	const batch, rows = 500, 10_000_000
	table, dir := demoTable(), b.TempDir()
	d, err := decode.NewJSON(table.Schema, decode.Options{TimeColumn: "creationTimestamp", MaxRecordBytes: 1 << 20})
	if err != nil {
		b.Fatal(err)
	}
	j, s, _, err := journal.Open(vfs.OS, dir, mutable.Config{Table: table}, "")
	if err != nil {
		b.Fatal(err)
	}
	records := demoRecords(100_000)
	var out ingest.Decoded
	for at := 0; at < rows; at += batch {
		d.Decode(records[at%len(records):][:batch], &out)
		if err := s.Append(&out.Rows); err != nil {
			b.Fatal(err)
		}
		c := mutable.Commit{Records: batch}
		if at%segment.BlockRows < batch {
			c.Marks = []segment.SeqMark{{Seq: uint64(at)}}
		}
		if err := s.Commit(c); err != nil {
			b.Fatal(err)
		}
		if at%1_000_000 == 0 {
			blocks, err := j.Checkpoint(s, "")
			if err != nil {
				b.Fatal(err)
			}
			s.Adopt(blocks)
		}
	}
	if err := j.Shutdown(s.Snapshot(), "", s.Rows()); err != nil {
		b.Fatal(err)
	}
	j.Close()
	before := testutil.CPUTime()
	for b.Loop() {
		start := time.Now()
		j, s, _, err := journal.Open(vfs.OS, dir, mutable.Config{Table: table}, "")
		if err != nil || s.Rows() != rows {
			b.Fatal(s.Rows(), err)
		}
		j.Close()
		b.ReportMetric(time.Since(start).Seconds()*1000, "ms/open")
		b.ReportMetric(float64(s.Bytes()), "heap-bytes")
	}
	b.ReportMetric(float64(testutil.CPUTime()-before)/float64(b.N)/1e6, "cpu-ms/op")
}
