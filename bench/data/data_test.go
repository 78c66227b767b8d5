package data

import (
	"bytes"
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/file"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

var testSchema = func() *schema.Schema {
	s := &schema.Schema{Name: "t", Version: 1}
	Fields(s, schema.Int16, schema.Dimension, "small")
	Fields(s, schema.Int32, schema.Dimension, "int")
	Fields(s, schema.Int64, schema.Metric, "long")
	Fields(s, schema.Date, schema.DateTime, "day")
	Fields(s, schema.Timestamp, schema.DateTime, "at")
	Fields(s, schema.Text, schema.Dimension, "word")
	Fields(s, schema.NumericOf(15, 2), schema.Metric, "money")
	return s
}()

type counter struct{ left, next int }

func (c *counter) Next(n int, b *column.Batch) bool {
	n = min(n, c.left)
	Prepare(testSchema, b, n)
	for range n {
		i := c.next
		c.next++
		w := Writer{B: b}
		w.Int(int32(i % 100))
		w.Int(int32(i))
		w.Long(int64(i))
		w.Int(15000)
		w.Long(1_372_636_800_000_000)
		w.Text("word")
		w.Long(-1250)
	}
	c.left -= n
	return n > 0
}

func TestParquetHoldsTheNextRows(t *testing.T) {
	src := &counter{left: 5000}
	for _, want := range []int64{3000, 2000} {
		var buf bytes.Buffer
		if err := WriteParquet(&buf, testSchema, src, 3000); err != nil {
			t.Fatal(err)
		}
		pf, err := file.NewParquetReader(bytes.NewReader(buf.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		if columns := pf.MetaData().Schema.NumColumns(); pf.NumRows() != want || columns != 7 {
			t.Fatalf("%d rows, %d columns", pf.NumRows(), columns)
		}
	}
}

func TestRowsComeInOrder(t *testing.T) {
	s := &schema.Schema{Name: "t", Version: 1}
	Fields(s, schema.Int64, schema.Dimension, "id")
	src := NewRows(s, 10, func(w *Writer, i int) { w.Long(int64(i)) })
	var b column.Batch
	var got []int64
	for src.Next(4, &b) {
		got = append(got, b.Cols[0].Int64s...)
	}
	if !slices.Equal(got, []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}) {
		t.Fatal(got)
	}
}

func TestZipfPrefersLowRanks(t *testing.T) {
	r := Rand(1)
	var low, all int
	for range 100_000 {
		x := r.Zipf(1000)
		if x < 0 || x >= 1000 {
			t.Fatalf("rank %d", x)
		}
		all++
		if x == 0 {
			low++
		}
	}
	if low < all/13 || low > all/7 {
		t.Fatalf("rank 0 came %d times", low)
	}
}
