package transform

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestComputedValuesAreLimited(t *testing.T) {
	d := newDecoder(t, table(t, "a:STRING b:STRING", transforms("a", "repeat('x', n)", "b", "repeat('y', n)")))
	wide, tooWide := ingest.Record{Value: []byte(`{"n":1000000}`)}, ingest.Record{Value: []byte(`{"n":40000000}`)}
	var out ingest.Decoded
	if d.Decode(slices.Repeat([]ingest.Record{wide}, 40), &out); !out.TooLarge {
		t.Errorf("%d rows were computed at once", out.Rows.N)
	}
	got := inBatches(t, d, []ingest.Record{wide, tooWide, wide}, 3)
	if !strings.HasPrefix(got[0], "xxx") || !strings.Contains(got[1], "computed values of the record exceed") || got[2] != got[0] {
		t.Errorf("got %.80q", got)
	}
	if n := KeptBytes(d); n == 0 || n > maxKeptBytes {
		t.Errorf("the decoder keeps %d bytes", n)
	}
}

// Replicas must reject the same records, however much memory each has.
func TestShortageOfMemoryRejectsNoRecord(t *testing.T) {
	d := newDecoder(t, table(t, "l:INT", transforms("l", "length(reverse(repeat('x', n)))")))
	for size, want := range map[int64]error{1 << 20: resource.ErrScopeEvicted, 1 << 30: nil} {
		pool := resource.NewPool(size)
		ctx, cancel := pool.WithScope(t.Context(), "")
		var out ingest.Decoded
		err := Decode(ctx, d, []ingest.Record{{Value: []byte(`{"n":5000000}`)}}, &out, nil)
		if cancel(); !errors.Is(err, want) || err == nil && out.Rows.N != 1 || pool.Used() != 0 {
			t.Errorf("a pool of %d bytes: got %v and %d rows, and %d bytes stay in use", size, err, out.Rows.N, pool.Used())
		}
	}
}

// Sorting the keys takes several times the size of the record.
func TestObjectWithManyKeysIsCharged(t *testing.T) {
	record := []byte(`{"d":{"":0`)
	for i := range 200_000 {
		record = fmt.Appendf(record, `,"%x":0`, i)
	}
	record = append(record, "}}"...)
	def := table(t, "d:STRING", "")
	def.Schema.Fields[0].Type = schema.JSONB
	d := newDecoder(t, def)
	for size, want := range map[int64]error{8 << 20: resource.ErrScopeEvicted, 64 << 20: nil} {
		pool := resource.NewPool(size)
		ctx, cancel := pool.WithScope(t.Context(), "")
		var out ingest.Decoded
		err := Decode(ctx, d, []ingest.Record{{Value: record}}, &out, nil)
		if cancel(); !errors.Is(err, want) || (out.Rows.N == 1) != (want == nil) || pool.Used() != 0 {
			t.Errorf("a pool of %d bytes: got %d rows and %v, and %d bytes are still reserved", size, out.Rows.N, err, pool.Used())
		}
	}
}

func TestKeyCopiesAreLimited(t *testing.T) {
	d := newDecoder(t, table(t, "n:INT __key:BYTES", ""))
	record := func(rows int) ingest.Record {
		return ingest.Record{Key: make([]byte, 1<<20), Value: []byte(strings.Repeat(`{"n":1}`, rows))}
	}
	var out ingest.Decoded
	if d.Decode([]ingest.Record{record(2), record(63)}, &out); !out.TooLarge {
		t.Errorf("%d copies of the key were made at once", out.Rows.N)
	}
	if d.Decode([]ingest.Record{record(65)}, &out); out.TooLarge || out.Rows.N != 0 || len(out.Rejected) != 1 || out.Rejected[0].Reason != "__key: "+reasonRepeatedPart {
		t.Errorf("got %d rows and the rejections %v", out.Rows.N, out.Rejected)
	}
	if d.Decode([]ingest.Record{record(2), record(3)}, &out); out.TooLarge || out.Rows.N != 5 {
		t.Errorf("got %d rows for a small batch", out.Rows.N)
	}
}

// Every stage must stop at a refusal, wherever it comes, and leave the decoder usable.
func TestRefusedMemoryLeavesNoTrace(t *testing.T) {
	long := strings.Repeat("x", 70_000)
	row := ingest.Record{Key: []byte(long), Value: []byte(`{"id":"` + long + `","items":[{"n":1},{"n":2}]}`)}
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	if _, err := w.Write(row.Value); errors.Join(err, w.Close()) != nil {
		t.Fatal("could not compress the record")
	}
	records := []ingest.Record{row, {Key: row.Key}, {Key: row.Key, Value: zipped.Bytes()}, {Key: row.Key}}
	for _, unnest := range []string{"", `,"complexTypeConfig":{"fieldsToUnnest":["items"]}`} { // unnesting rules out tombstones
		def := changeTable(t, "id:STRING u:STRING items.n:INT __key:STRING gone:BOOLEAN", transforms("u", "upper(id)")+unnest, &schema.UpsertConfig{Deleted: "gone"})
		def.Config.Stream.Decoder, def.Config.Stream.Format.Compression, def.Schema.PrimaryKey = "json", "auto", []string{"id"}
		d, calls := newDecoder(t, def), 0
		var out ingest.Decoded
		if err := Decode(t.Context(), d, records, &out, func(int) bool { calls++; return true }); err != nil || out.Rows.N != 4 || calls < 10 {
			t.Fatalf("got %v, %d rows, %d calls and the rejections %v", err, out.Rows.N, calls, out.Rejected)
		}
		want := show(t, &out.Rows)
		for granted := range calls {
			left := granted
			if err := Decode(t.Context(), d, records, &out, func(int) bool { left--; return left >= 0 }); err != nil {
				t.Fatal(err)
			}
			if d.Decode(records, &out); !slices.Equal(show(t, &out.Rows), want) {
				t.Errorf("the rows differ after a refusal of call %d", granted)
			}
			DropBuffers(d)
		}
	}
}

func TestPaddingAndDefaultsAreComputedValues(t *testing.T) {
	padded := table(t, "n:INT c:STRING", transforms("c", "concat(n, 'x', '')"))
	padded.Schema.Fields[1].Type, padded.Schema.Fields[1].MaxLength = schema.Type{ID: schema.TypeChar, Length: 1 << 20}, 0
	defaulted := table(t, "n:INT c:BYTES="+strings.Repeat("00", 1<<20), filter("n < 0"))
	for name, def := range map[string]*schema.Table{"padding": padded, "default": defaulted} {
		d, row := newDecoder(t, def), []byte(`{"n":1}`)
		var out ingest.Decoded
		if d.Decode(slices.Repeat([]ingest.Record{{Value: row}}, 65), &out); !out.TooLarge {
			t.Errorf("%s: %d rows were computed at once", name, out.Rows.N)
		}
		if d.Decode([]ingest.Record{{Value: bytes.Repeat(row, 65)}}, &out); out.TooLarge || out.Rows.N != 0 || len(out.Rejected) != 1 {
			t.Errorf("%s: got %d rows and the rejections %v", name, out.Rows.N, out.Rejected)
		}
		if d.Decode([]ingest.Record{{Value: row}}, &out); out.Rows.N != 1 || len(out.Rows.Cols[1].Data) != 1<<20 {
			t.Errorf("%s: got %d rows and the rejections %v for a small record", name, out.Rows.N, out.Rejected)
		}
	}
}
