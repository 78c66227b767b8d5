package pinotseg

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

// The values in the testdata segments are checked by the tests of ingest/file, which converts them
// to typed columns.

func archive(t testing.TB, name string) []byte {
	t.Helper()
	packed, err := os.ReadFile("testdata/" + name + ".tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func spool(t testing.TB) Spool {
	f, err := os.Create(t.TempDir() + "/spool")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func sample(t testing.TB, name string) *Segment {
	t.Helper()
	s, err := Unpack(bytes.NewReader(archive(t, name)), spool(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// parts returns the three files that make up a v3 segment.
func parts(t testing.TB, name string) (out [3][]byte) {
	s := sample(t, name)
	for i, file := range []string{"v3/" + metadataFile, indexMapFile, indexesFile} {
		out[i], _ = io.ReadAll(io.NewSectionReader(s.files[file], 0, s.files[file].Size()))
	}
	return out
}

// readAll reads the first rows of every column of a v3 segment.
func readAll(meta, indexMap, indexes []byte) (err error) {
	f := files{}
	for name, b := range map[string][]byte{"v3/" + metadataFile: meta, indexMapFile: indexMap, indexesFile: indexes} {
		f[name] = io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
	}
	s, err := open(f, func() error { return nil })
	if err != nil {
		return err
	}
	for _, col := range s.Columns {
		err = errors.Join(err, readColumn(s, col))
	}
	return err
}

func readColumn(s *Segment, col Column) error {
	c, err := s.Cursor(col)
	for row := 0; err == nil && row < min(s.Rows, 1000); row++ {
		var values [][]byte
		if values, _, err = c.Next(); err != nil {
			break
		}
		if !col.List && len(values) != 1 || widths[col.Type] > 0 && slices.ContainsFunc(values, func(v []byte) bool { return len(v) != widths[col.Type] }) {
			panic("values of another form than that of the column")
		}
		for _, v := range values {
			AppendDecimal(nil, v)
			Members(v, func(_, _ []byte) {})
		}
	}
	return err
}

func TestUnsupportedFeatures(t *testing.T) {
	s := sample(t, "refused")
	if s.Rows != 20 || len(s.Columns) != 3 {
		t.Fatalf("%+v", s)
	}
	for _, col := range s.Columns {
		want := map[string]string{"text_clp": "CLP", "ints_inverted": "without a forward index"}[col.Name]
		if err := readColumn(s, col); want == "" && err != nil || want != "" && (!errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", col.Name, err, want)
		}
	}
}

func TestWrongMetadata(t *testing.T) {
	p := parts(t, "few")
	f := func(part int, from, to string, class error, want string) {
		t.Helper()
		q := p
		q[part] = bytes.Replace(p[part], []byte(from), []byte(to), 1)
		if err := readAll(q[0], q[1], q[2]); !errors.Is(err, class) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", to, err, want)
		}
	}
	f(0, "segment.total.docs = 20", "segment.total.docs = 200", ErrCorrupt, "unexpected end")
	f(0, "segment.total.docs = 20", "segment.total.docs = -1", ErrCorrupt, "segment.total.docs")
	f(0, "segment.padding.character = ", "segment.padding.character = %\nwas = ", ErrUnsupported, "padded")
	f(0, "long_dict.dataType = LONG", "long_dict.dataType = STRUCT", ErrUnsupported, "STRUCT")
	f(0, "long_dict.cardinality = ", "long_dict.cardinality = 9", ErrCorrupt, "dictionary")
	f(1, "long_dict.dictionary.startOffset = ", "long_dict.dictionary.startOffset = 1\nwas = ", ErrCorrupt, "index_map")
	f(1, "long_dict.dictionary.size = ", "long_dict.dictionary.size = 999999", ErrCorrupt, "bytes at")
}

func TestWrongArchives(t *testing.T) {
	f := func(b []byte, class error, want string) {
		t.Helper()
		if _, err := Unpack(bytes.NewReader(b), spool(t)); !errors.Is(err, class) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	few := archive(t, "few")
	f(nil, ErrCorrupt, "metadata.properties is missing")
	f([]byte("a,b\n1,2\n"), ErrCorrupt, "not a tar archive")
	f(few[:bytes.Index(few, []byte("segment.total.docs"))], ErrCorrupt, "unexpected end")
	end := (len(bytes.TrimRight(few, "\x00")) + 511) / 512 * 512
	f(slices.Concat(few[:end], archive(t, "old")), ErrUnsupported, "several segments")
}

func TestUnescape(t *testing.T) {
	for in, want := range map[string]string{
		`a\ b\=c`: "a b=c", `gr\u00F6\u00DFe`: "größe", `\uD83D\uDE42`: "🙂", `\\u0000`: `\u0000`,
		`a\tb\`: "a\tb\\", `\u12`: "u12",
	} {
		if got := unescape(in); got != want {
			t.Errorf("%s: %q, want %q", in, got, want)
		}
	}
}

func checkClass(t *testing.T, err error) {
	if err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnsupported) {
		t.Fatal(err)
	}
}

// TestCorruptEachByte flips bits in every byte of each index. This reaches offset and count fields
// that a fuzzer would take a long time to find.
func TestCorruptEachByte(t *testing.T) {
	s := sample(t, "few")
	b := parts(t, "few")[2]
	s.files[indexesFile] = io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
	for _, col := range s.Columns {
		for kind := range extensions {
			start, _ := s.indexes.count(col.Name + "." + kind + ".startOffset")
			size, _ := s.indexes.count(col.Name + "." + kind + ".size")
			for at := start; at < start+size; at++ {
				for _, flip := range []byte{0x01, 0x80} {
					b[at] ^= flip
					checkClass(t, readColumn(s, col))
					b[at] ^= flip
				}
			}
		}
	}
}

func FuzzSegment(f *testing.F) {
	p := parts(f, "few")
	f.Add(p[0], p[1], p[2])
	f.Fuzz(func(t *testing.T, meta, indexMap, indexes []byte) { checkClass(t, readAll(meta, indexMap, indexes)) })
}

// The Roaring library accepts an empty run container, which must not cause a panic.
func TestEmptyRuns(t *testing.T) {
	meta := "segment.total.docs = 1\ncolumn.c.dataType = INT\ncolumn.c.cardinality = 1\n"
	const marker = "\xde\xad\xbe\xef\xde\xaf\xbe\xad"
	// A serialized Roaring bitmap with two containers: a run container with zero runs, and a
	// container with a single value.
	bitmap := "\x3b\x30\x01\x00\x01" + "\x00\x00\x00\x00" + "\x01\x00\x00\x00" + "\x00\x00" + "\x00\x00"
	indexes := marker + "\x00\x00\x00\x07" + marker + "\x00\x00\x00\x08\x00\x00\x00\x19" + bitmap
	places := "c.dictionary.startOffset = 0\nc.dictionary.size = 12\nc.inverted_index.startOffset = 12\nc.inverted_index.size = 33\n"
	if err := readAll([]byte(meta), []byte(places), []byte(indexes)); !errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}

// Every codec reserves its output, and a failed reservation is not reported as corruption.
func TestChunksAreReserved(t *testing.T) {
	s, denied := sample(t, "every"), errors.New("denied")
	codecs := map[int64]bool{}
	for _, col := range s.Columns {
		c, err := s.Cursor(col)
		if err != nil {
			t.Fatal(err)
		}
		if c.chunks == nil || c.chunks.codec.id == passThrough {
			continue
		}
		codecs[c.chunks.codec.id] = true
		calls := 0
		c.chunks.codec.reserve = func(int) error {
			if calls++; calls == 1 { // allow the first reservation, which is for the compressed chunk
				return nil
			}
			return denied
		}
		if _, _, err := c.Next(); !errors.Is(err, denied) || errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: got %v, want the error of the reservation", col.Name, err)
		}
	}
	if len(codecs) != deltaDeltaCodec {
		t.Errorf("the sample has only the codecs %v", codecs)
	}
}
