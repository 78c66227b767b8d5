package file

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/parquet/compress"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// recordsOf returns a file's records, prefixing rejection reasons with "!" and a fatal error with
// "!!".
func recordsOf(name string, data []byte, opt Options) (out []string) {
	err := Records(context.Background(), Input{Path: name, Bytes: int64(len(data))}, memoryBlob(data), opt, func(r ingest.Record) error {
		if r.RejectReason != "" {
			r.Value = []byte("!" + r.RejectReason)
		}
		if out = append(out, string(r.Text())); len(out) > 100_000 {
			return context.Canceled
		}
		return nil
	})
	if err != nil {
		out = append(out, "!!"+err.Error())
	}
	return out
}

// For every format, decoding the output of Records yields the rows that were written.
func TestRecordsOfFormats(t *testing.T) {
	rows := testRows(testutil.Scale(100, batchRows+100))
	scalars := &schema.Schema{Name: "t", Fields: testSchema.Fields[:7]}
	for name, data := range map[string][]byte{
		"a.csv.gz": gzipBytes(writeCSV(rows)), "lines.json": writeJSON(rows, false), "array.json.zst": zstdBytes(writeJSON(rows, true)),
		"a.avro": writeAvro(rows, "deflate"), "a.parquet": writeParquet(rows, true, compress.Codecs.Snappy, false),
	} {
		t.Run(name, func(t *testing.T) {
			var records []ingest.Record
			if err := Records(t.Context(), Input{Path: name, Bytes: int64(len(data))}, memoryBlob(data), Options{}, func(r ingest.Record) error {
				r.Value = slices.Clone(r.Value)
				records = append(records, r)
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			d, err := decode.NewJSON(scalars, decode.Options{})
			if err != nil {
				t.Fatal(err)
			}
			var out ingest.Decoded
			if d.Decode(records, &out); len(out.Rejected) > 0 {
				t.Fatalf("%s: %s", records[out.Rejected[0].Record].Value, out.Rejected[0].Reason)
			}
			want := wantBatch(rows)
			want.Cols = want.Cols[:len(scalars.Fields)]
			sameBatch(t, &out.Rows, want, scalars)
		})
	}
}

func TestRecordsOfBadFiles(t *testing.T) {
	f := func(name, data string, opt Options, want ...string) {
		t.Helper()
		got := recordsOf(name, []byte(data), opt)
		if !slices.EqualFunc(got, want, func(g, w string) bool { return g == w || strings.HasPrefix(w, "!") && strings.HasPrefix(g, w) }) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	f("a.json", "{\"a\":1}\n{\"a\":\n\nnone\r\n{\"a\":4}", Options{}, `{"a":1}`, `{"a":`, "none\r", `{"a":4}`)
	f("a.jsonl", "{\"a\n{\"a\":2}\n", Options{}, `{"a`, `{"a":2}`)
	f("a.json", `{"a":1}{"a":2} {"a"`, Options{}, `{"a":1}`, `{"a":2}`, "!!a.json, row 3: corrupt file")
	f("a.csv", "a,b\n1,\n1,2,3\n\"\",\xff\n\"x,y\",4\n\"open", Options{}, `{"a":"1","b":null}`, "!found 3 fields",
		"!text is not valid", `{"a":"x,y","b":"4"}`, "!!a.csv")
	f("labels", "tabby, cat: 0.5\n", Options{Format: CSV, Delimiter: ':', Header: []string{"l", "p"}}, `{"l":"tabby, cat","p":" 0.5"}`)
	f("a.txt", "x", Options{}, "!!not supported: cannot infer the format from the file name")
	f("a.parquet", "PAR1 no more", Options{}, "!!a.parquet: corrupt file")
	f("a.parquet", string(nestedParquet(t)), Options{},
		`{"id":1,"lists":[[1,2],[3],[],null],"items":[{"k":1,"v":"a\"b"},{"k":2,"v":null}],"map":{"x":1.5},"st":{"a":7,"in":[{"k":9,"v":null}]}}`,
		`{"id":2,"lists":[],"items":[],"map":{},"st":{"a":8,"in":null}}`, `{"id":3,"lists":null,"items":null,"map":null,"st":null}`)
}

// Corrupt nested values must not crash Records.
func TestRecordsOfFlippedParquet(t *testing.T) {
	data := nestedParquet(t)
	for i := 0; i < len(data); i += testutil.Scale(149, 29) {
		data[i] ^= 0x55
		recordsOf("a.parquet", data, Options{})
		data[i] ^= 0x55
	}
}

func TestRecordsWithUnavailableLastColumn(t *testing.T) {
	pages := int32Chunk("", "", 7).pages
	group := func(offset int) thriftValue {
		return encodeThrift(1, []thriftValue{
			encodeThrift(3, encodeThrift(4, 0, 5, 1, 7, len(pages), 9, offset)),
			encodeThrift(1, "other.parquet"),
		}, 3, 1)
	}
	footer := encodeThrift(2, []thriftValue{groupElement("root", 2), int32Element("id"), int32Element("external")},
		4, []thriftValue{group(4), group(4 + len(pages))})
	data := slices.Concat([]byte("PAR1"), pages, pages, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte("PAR1"))
	if got := recordsOf("a.parquet", data, Options{}); !slices.Equal(got, []string{`{"id":7}`, `{"id":7}`}) {
		t.Errorf("got %q, want the rows of both row groups", got)
	}
}
