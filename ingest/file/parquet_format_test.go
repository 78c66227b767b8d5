package file

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// These tests build files byte by byte, because the Arrow library cannot write them.

// Constants from the specifications of Thrift's compact protocol and of Parquet.
const (
	compactStop    = 0
	compactI64     = 6
	compactBinary  = 8
	compactList    = 9
	compactStruct  = 12
	pageTypeData   = 0
	pageTypeDataV2 = 3
)

type thriftValue []byte

// encodeThrift encodes a struct from pairs of a field id and a value.
func encodeThrift(fields ...any) (b thriftValue) {
	for i := 0; i < len(fields); i += 2 {
		head := func(typ byte) []byte { return binary.AppendVarint(append(b, typ), int64(fields[i].(int))) }
		switch v := fields[i+1].(type) {
		case int:
			b = binary.AppendVarint(head(compactI64), int64(v))
		case string:
			b = append(binary.AppendUvarint(head(compactBinary), uint64(len(v))), v...)
		case thriftValue:
			b = append(head(compactStruct), v...)
		case []thriftValue:
			b = append(binary.AppendUvarint(append(head(compactList), 0xf0|compactStruct), uint64(len(v))), slices.Concat(v...)...)
		}
	}
	return append(b, compactStop)
}

func groupElement(name string, children int, more ...any) thriftValue {
	return encodeThrift(append([]any{4, name, 5, children}, more...)...)
}

func int32Element(name string, more ...any) thriftValue {
	return encodeThrift(append([]any{1, 1, 4, name}, more...)...)
}

type testChunk struct {
	values int
	codec  compress.Compression
	pages  []byte
}

// plainPage builds a version 1 data page with a checksum. size is the uncompressed size of its
// body.
func plainPage(values, size int, body []byte) []byte {
	header := encodeThrift(1, pageTypeData, 2, size, 3, len(body), 4, int(int32(crc32.ChecksumIEEE(body))), 5, encodeThrift(1, values, 2, 0, 3, 3, 4, 3))
	return append(header, body...)
}

// int32Chunk builds an uncompressed column chunk with one page. reps and defs are the repetition
// and definition levels, one digit each.
func int32Chunk(reps, defs string, values ...int32) testChunk {
	var body []byte
	for _, levels := range []string{reps, defs} {
		if levels != "" {
			body = binary.LittleEndian.AppendUint32(body, uint32(2*len(levels)))
		}
		for _, level := range []byte(levels) {
			body = append(body, 2, level-'0') // an RLE run of length 1
		}
	}
	for _, v := range values {
		body = binary.LittleEndian.AppendUint32(body, uint32(v))
	}
	n := max(len(defs), len(values))
	return testChunk{values: n, pages: plainPage(n, len(body), body)}
}

// buildParquet returns a file of one row group.
func buildParquet(rows int, elements []thriftValue, chunks ...testChunk) []byte {
	data := []byte("PAR1")
	var columns []thriftValue
	for _, c := range chunks {
		columns = append(columns, encodeThrift(3, encodeThrift(4, int(c.codec), 5, c.values, 7, len(c.pages), 9, len(data))))
		data = append(data, c.pages...)
	}
	footer := encodeThrift(2, elements, 4, []thriftValue{encodeThrift(1, columns, 3, rows)})
	return append(binary.LittleEndian.AppendUint32(append(data, footer...), uint32(len(footer))), "PAR1"...)
}

var (
	idField    = schema.Field{Name: "id", Type: schema.Int32}
	idElements = []thriftValue{groupElement("root", 1), int32Element("id")}
)

func TestParquetPageChecksums(t *testing.T) {
	nested := []thriftValue{groupElement("root", 1), groupElement("id", 1), int32Element("n")}
	for _, elements := range [][]thriftValue{idElements, nested} {
		data := buildParquet(2, elements, int32Chunk("", "", 0x41414141, 7))
		field := schema.Field{Name: "id", Type: schema.Text}
		if _, err := readEveryWay(t, "a.parquet", data, field); err != nil {
			t.Fatal(err)
		}
		_, err := readEveryWay(t, "a.parquet", bytes.Replace(data, []byte("AAAA"), []byte("AABA"), 1), field)
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "checksum") {
			t.Errorf("a damaged page: %v", err)
		}
	}
}

func TestUnsupportedParquetColumns(t *testing.T) {
	logical := func(id int) thriftValue { return encodeThrift(id, encodeThrift()) }
	one := int32Chunk("", "", 1)
	data := buildParquet(1, []thriftValue{
		groupElement("root", 3), int32Element("id"),
		groupElement("v", 1, 10, logical(16)), int32Element("value"),
		groupElement("place", 2), int32Element("zip"), int32Element("area", 10, logical(17)),
	}, one, one, one, one)
	if got, err := readEveryWay(t, "a.parquet", data, idField, schema.Field{Name: "zip", Path: "place.zip", Type: schema.Int32}); got != "1|1" || err != nil {
		t.Errorf("the supported columns: %q, %v", got, err)
	}
	for path, name := range map[string]string{"v": "VARIANT", "v.a": "VARIANT", "v[*].a": "VARIANT", "place": "GEOMETRY", "place.area": "GEOMETRY"} {
		_, err := readEveryWay(t, "a.parquet", data, idField, schema.Field{Name: "x", Path: path, Type: schema.JSON})
		if !errors.Is(err, ErrUnsupported) || errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestUnusualParquetLayouts(t *testing.T) {
	const optional, repeated, list = 1, 2, 3
	f := func(data []byte, want string) {
		t.Helper()
		if got, err := readEveryWay(t, "a.parquet", data, schema.Field{Name: "a", Type: schema.Text}); got != want || err != nil {
			t.Errorf("%q, want %q (%v)", got, want, err)
		}
	}
	// Lists of lists in the legacy two-level encoding.
	f(buildParquet(1, []thriftValue{
		groupElement("root", 1), groupElement("a", 1, 6, list), groupElement("array", 1, 3, repeated, 6, list), int32Element("array", 3, repeated),
	}, int32Chunk("0212", "2222", 1, 2, 3, 4)), "[[1,2],[3,4]]")
	// A compressed version 2 page of one NULL, which has no compressed bytes at all.
	page := append(encodeThrift(1, pageTypeDataV2, 2, 2, 3, 2, 8, encodeThrift(1, 1, 5, 2)), 2, 0)
	f(buildParquet(1, []thriftValue{groupElement("root", 1), int32Element("a", 3, optional)}, testChunk{1, compress.Codecs.Snappy, page}), "NULL")
}

// A huge size declared in a file must not cause a huge allocation.
func TestDeclaredSizesAreBounded(t *testing.T) {
	const huge = 2_000_000_000
	deep := append(slices.Repeat([]thriftValue{groupElement("g", 1)}, 10*maxSchemaDepth), int32Element("id"))
	nested := encodeThrift()
	for range 2 * maxThriftDepth {
		nested = encodeThrift(1, nested)
	}
	compressed := func(codec compress.Compression, size int, body []byte) []byte {
		return buildParquet(1, idElements, testChunk{1, codec, plainPage(1, size, body)})
	}
	nulls := binary.AppendUvarint([]byte{6, 0, 0, 0}, huge<<1)
	for name, tc := range map[string]struct {
		data []byte
		want error
	}{
		"children":      {buildParquet(0, []thriftValue{groupElement("root", huge), int32Element("id")}), ErrCorrupt},
		"schema depth":  {buildParquet(1, deep, int32Chunk("", "", 1)), ErrUnsupported},
		"Thrift depth":  {buildParquet(0, []thriftValue{groupElement("root", 0, 99, nested)}), ErrCorrupt},
		"page size":     {compressed(compress.Codecs.Snappy, huge, []byte{0}), ErrTooLarge},
		"snappy length": {compressed(compress.Codecs.Snappy, 4, binary.AppendUvarint(nil, huge)), ErrCorrupt},
		"zstd length":   {compressed(compress.Codecs.Zstd, 4, []byte("\x28\xb5\x2f\xfd\x80\x00\x00\x00\x00\x70\x01\x00\x00")), ErrCorrupt},
		"levels": {buildParquet(huge, []thriftValue{groupElement("root", 1), int32Element("id", 3, 1)},
			testChunk{values: huge, pages: plainPage(huge, 10, append(nulls, 0))}), ErrTooLarge},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := readEveryWay(t, "a.parquet", tc.data, idField)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, tc.want) || allocated > minDecodedLimit {
			t.Errorf("%s: %v after allocating %d bytes", name, err, allocated)
		}
	}
}

// An oversized column causes errors only for a table that reads it.
func TestOversizedParquetColumn(t *testing.T) {
	data := buildParquet(1, []thriftValue{groupElement("root", 2), int32Element("blob"), int32Element("id")},
		testChunk{1, compress.Codecs.Zstd, plainPage(1, 250<<20, []byte{0})}, int32Chunk("", "", 7))
	if got, err := readEveryWay(t, "a.parquet", data, idField); got != "7" || err != nil {
		t.Errorf("without the column: %q, %v", got, err)
	}
	if _, err := readEveryWay(t, "a.parquet", data, idField, schema.Field{Name: "blob", Type: schema.Text}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("with the column: %v", err)
	}
}

// openEmptyGroups opens a file whose footer has that many row groups, of eight bytes each.
func openEmptyGroups(ctx context.Context, groups int, pool *resource.DecodePool) error {
	const group = "\x19\x1c\x83\x00\x00\x26\x00\x00" // one encrypted column chunk, and no rows
	footer := encodeThrift(2, idElements, 4, slices.Repeat([]thriftValue{thriftValue(group)}, groups))
	data := append(binary.LittleEndian.AppendUint32(append([]byte("PAR1"), footer...), uint32(len(footer))), "PAR1"...)
	_, err := OpenParquet(ctx, Input{Path: "a.parquet", Bytes: int64(len(data))}, nil, Options{content: memoryBlob(data), pool: pool})
	return err
}

func TestParquetFooterIsBounded(t *testing.T) {
	if err := openEmptyGroups(t.Context(), 1<<20, nil); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestParquetFooterWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 64 << 20
		pool := resource.NewDecodePool(size)
		all, overdraft := pool.NewLease(), pool.NewLease()
		if err := errors.Join(all.Grow(t.Context(), size), overdraft.Grow(t.Context(), 1)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := openEmptyGroups(ctx, 100, pool); err != nil {
			t.Errorf("a small footer: %v", err)
		}
		if err := openEmptyGroups(ctx, 100_000, pool); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a large footer without memory: got %v, want a timeout", err)
		}
		all.Release()
		if err := openEmptyGroups(t.Context(), 100_000, pool); err != nil || !all.TryGrow(size) {
			t.Errorf("a large footer: got %v, or its memory is still leased", err)
		}
	})
}

// DuckDB writes pages of up to 100 MiB, which can compress to almost nothing.
func TestLargeParquetPage(t *testing.T) {
	testutil.Slow(t)
	const rows, length = 100 << 10, 1020
	body := bytes.Repeat(append(binary.LittleEndian.AppendUint32(nil, length), strings.Repeat("x", length)...), rows)
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		t.Fatal(err)
	}
	data := buildParquet(rows, []thriftValue{groupElement("root", 1), encodeThrift(1, 6, 4, "a")},
		testChunk{rows, compress.Codecs.Zstd, plainPage(rows, len(body), z.EncodeAll(body, nil))})
	s := &schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Text}}}
	p, err := OpenParquet(t.Context(), Input{Path: "a.parquet", Bytes: int64(len(data))}, s, Options{content: memoryBlob(data)})
	if err != nil {
		t.Fatal(err)
	}
	read := 0
	if err := p.ReadColumn(t.Context(), 0, 0, 0, rows, func(e *column.Encoded) error { read += e.N; return nil }); err != nil || read != rows {
		t.Errorf("read %d of %d rows: %v", read, rows, err)
	}
}

// TestReadRowsIsBounded checks that the expanded size of dictionary-encoded strings counts toward a
// batch's memory limit.
func TestReadRowsIsBounded(t *testing.T) {
	rows := testRows(1000)
	data := writeParquet(rows, true, compress.Codecs.Uncompressed, false)
	p, err := OpenParquet(t.Context(), Input{Path: "a.parquet", Bytes: int64(len(data))},
		&schema.Schema{Fields: testSchema.Fields[1:2]}, Options{content: memoryBlob(data)})
	if err != nil {
		t.Fatal(err)
	}
	n := p.file.Groups[0]
	if _, err := p.readRows(t.Context(), newReservation(t.Context(), nil), 0, 0, n, int(n)*(valueBytes+1)); !errors.Is(err, errBatchTooLarge) {
		t.Errorf("strings do not count toward the batch limit: %v", err)
	}
}

func TestAvroBlockSizeIsBounded(t *testing.T) {
	block := append(binary.AppendUvarint(nil, 900<<20), 0, 0, 0, 0)
	if _, err := (&avroReader{stream: &stream{memory: newReservation(t.Context(), nil)}, codec: "snappy"}).unpack(block); !errors.Is(err, ErrTooLarge) {
		t.Error(err)
	}
}
