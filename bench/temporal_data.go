package bench

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// temporalDays is the number of days in one valid-time period of the price history.
	temporalDays = 7
	// temporalCorrections is the number of commits with retroactive corrections. temporalLast is
	// the row count of the small final commit.
	temporalCorrections = 10
	temporalLast        = 1000
	// temporalProbes is the number of probe rows of the as-of joins.
	temporalProbes = 200_000
)

// eventFields is the schema for engines without temporal tables, which adds a commit and a sequence
// number. probeFields is the probe side of the as-of joins.
var eventFields, probeFields = func() (ev, probes *schema.Schema) {
	day := schema.Type{ID: schema.TypeDate}
	ev, probes = &schema.Schema{Name: "ev"}, &schema.Schema{Name: "probes"}
	data.Fields(ev, schema.Int32, schema.Dimension, "instrument")
	data.Fields(ev, day, schema.Dimension, "vf", "vt")
	data.Fields(ev, schema.Float64, schema.Metric, "price")
	data.Fields(ev, schema.Int64, schema.Metric, "volume")
	data.Fields(ev, schema.Text, schema.Dimension, "currency")
	data.Fields(ev, schema.Int32, schema.Dimension, "c")
	data.Fields(ev, schema.Int64, schema.Dimension, "seq")
	data.Fields(probes, schema.Int32, schema.Dimension, "id", "instrument")
	data.Fields(probes, day, schema.Dimension, "day")
	data.Fields(probes, schema.Int32, schema.Dimension, "known_at")
	return ev, probes
}()

// history generates the commits of a price history: one commit per valid-time period with the
// prices of all instruments, followed by commits that correct past periods.
type history struct {
	o   *TemporalOptions
	r   data.Rand
	seq int64
}

func (h *history) commits() int { return h.o.Periods + temporalCorrections + 1 }

// next returns the rows of commit c. Commits are numbered from 1.
func (h *history) next(c int) *column.Batch {
	b, n := &column.Batch{}, h.o.Instruments
	switch {
	case c == h.commits():
		n = temporalLast
	case c > h.o.Periods:
		n = h.o.Instruments * h.o.Periods / 10 / temporalCorrections
	}
	data.Prepare(eventFields, b, n)
	for i := range n {
		if c <= h.o.Periods {
			h.add(b, i, (c-1)*temporalDays, c*temporalDays, c)
			continue
		}
		from := h.r.Below(h.o.Periods * temporalDays)
		h.add(b, h.r.Below(h.o.Instruments), from, from+1+h.r.Below(3), c)
	}
	return b
}

func (h *history) add(b *column.Batch, instrument, from, to, c int) {
	w := data.Writer{B: b}
	w.Int(int32(instrument))
	w.Int(int32(from))
	w.Int(int32(to))
	w.Float(float64(h.r.Below(100_000)) / 100)
	w.Long(int64(h.r.Below(10_000)))
	w.Text([...]string{"EUR", "USD", "GBP", "CHF", "JPY"}[instrument%5])
	w.Int(int32(c))
	w.Long(h.seq)
	h.seq++
}

// probes returns the probe-side rows of the as-of joins, each with a random instrument, day and
// commit.
func (h *history) probes() *column.Batch {
	b := &column.Batch{}
	data.Prepare(probeFields, b, temporalProbes)
	for i := range temporalProbes {
		w := data.Writer{B: b}
		w.Int(int32(i))
		w.Int(int32(h.r.Below(h.o.Instruments)))
		w.Int(int32(h.r.Below(h.o.Periods * temporalDays)))
		w.Int(int32(h.r.Between(h.o.Periods, h.commits())))
	}
	return b
}

// batchSource is a data.Source that returns the rows of an existing batch.
type batchSource struct{ left *column.Batch }

func (s *batchSource) Next(n int, b *column.Batch) bool {
	if s.left.N == 0 {
		return false
	}
	n = min(n, s.left.N)
	*b, s.left = *s.left.Slice(0, n), s.left.Slice(n, s.left.N)
	return true
}

// write stores the commits and probes as Parquet files in dir, and returns their paths in order.
func (h *history) write(dir string) (commits []string, probes string, err error) {
	put := func(name string, s *schema.Schema, b *column.Batch) (string, error) {
		path := filepath.Join(dir, name+".parquet")
		f, err := os.Create(path)
		if err == nil {
			err = errors.Join(data.WriteParquet(f, s, &batchSource{b}, b.N), f.Close())
		}
		return path, err
	}
	for c := 1; c <= h.commits(); c++ {
		path, err := put(fmt.Sprintf("commit-%04d", c), eventFields, h.next(c))
		if err != nil {
			return nil, "", err
		}
		commits = append(commits, path)
	}
	probes, err = put("probes", probeFields, h.probes())
	return commits, probes, err
}
