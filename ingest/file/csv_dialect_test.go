package file

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pierrec/lz4/v4"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// texts reads a file as two text columns and returns one "a|b" line per row.
func texts(path string, opt Options) (string, error) {
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{Name: "id", Type: schema.Text}, {Name: "txt", Type: schema.Text}}}
	b, err := readAll(path, s, opt)
	if err != nil {
		return "", err
	}
	var rows []string
	for i := range b.N {
		rows = append(rows, fmt.Sprintf("%s|%s", b.Cols[0].Bytes(i), b.Cols[1].Bytes(i)))
	}
	return strings.Join(rows, "\n"), nil
}

// TestDialects checks CSV dialect detection.
func TestDialects(t *testing.T) {
	f := func(name, data, want string) {
		t.Helper()
		got, err := texts(writeTemp(t, name, []byte(data)), Options{})
		if err != nil || got != want {
			t.Fatalf("%s %q: %q, want %q (%v)", name, data, got, want, err)
		}
	}
	const want = "1|a\n2|b"
	f("a.csv", "id,txt\n1,a\n2,b\n", want)
	f("a.csv", "id,txt\r\n1,a\r\n2,b", want)
	f("a.csv", "id,txt\r1,a\r2,b\r", want)
	f("a.csv", "id,txt\r1,\"a\nc\"\r2,\"b\"", "1|a\nc\n2|b")
	f("a.csv", "id;txt\n1;a\n2;b\n", want)
	f("a.csv", "id|txt\n1|a,b\n2|b\n", "1|a,b\n2|b")
	f("a.csv", "id,txt\n1,\\N\n2,\"\\N\"\n", "1|\\N\n2|\\N")
	f("a.tbl", "id|txt\n1|a|\n2|b|\n", want)
	f("a.csv", "id\ttxt\n1\ta\n2\tb\n", want)
	f("a.tsv", "id,txt\n1,a\n2,b\n", want)
	f("a.csv", "txt;x;id\n1,5;2,5;1\n2,5;3,5;2\n", "1|1,5\n2|2,5")
	f("a.csv", "id,txt\n1,\"a;b;c\"\n2,\"d;e;f\"\n", "1|a;b;c\n2|d;e;f")
	f("a.csv", `id,txt`+"\n"+`1,"say ""a"", b"`+"\n"+`2,"C:\dir\"`+"\n", `1|say "a", b`+"\n"+`2|C:\dir\`)
	f("a.csv", `id,txt`+"\n"+`1,"a \\ b"`+"\n"+`2,"say \"b\", \n"`+"\n", `1|a \ b`+"\n"+`2|say "b", \n`)
	for _, delim := range []string{"\x01", "\x1f", "~", "^", ":", "||"} {
		f("a.csv", strings.ReplaceAll("id,txt\n1,a\n2,b\n", ",", delim), want)
	}
	f("a.csv", "id||txt||\n1||\"a|c\"||\n2||b||\n", "1|a|c\n2|b")
	f("a.csv", "sep=;\r\nid;txt\r\n1;a\r\n2;b\r\n", want)
	f("a.csv", "SEP=#\nid#txt\n1#a\n2#b\n", want)
	f("a.csv", "txt\n12:30\n", "|12:30")
	f("a.tsv", "id\ttxt\n1\t\"a\"\n2\t\"b\" c, d\n", `1|"a"`+"\n"+`2|"b" c, d`)
	f("a.tsv", "id\ttxt\n1\t\"a\n2\tb\n", `1|"a`+"\n2|b")
	f("a.tsv", "id\ttxt\n1\t\"a\tc\"\n2\tb\n", "1|a\tc\n2|b")
	if got, err := texts(writeTemp(t, "a.csv", []byte("id,txt\n1,\"a\"\n")), Options{NoQuotes: true}); got != `1|"a"` {
		t.Fatalf("without quoting: %q (%v)", got, err)
	}
	late := "id||txt\n" + strings.Repeat("1||a\n", 1000) + "2||AC|DC\n"
	if got, err := texts(writeTemp(t, "a.csv", []byte(late)), Options{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a single delimiter among doubled ones: %.20q (%v)", got, err)
	}
	// The first escaped quote comes after the part of the file that dialect detection examines.
	const many = 60_000
	long := "id,txt\n" + strings.Repeat("1,\"the text of a row\"\n", many)
	f("a.csv", long+`2,"say \"b\", c"`+"\n", strings.Repeat("1|the text of a row\n", many)+`2|say "b", c`)
	_, err := texts(writeTemp(t, "a.csv", []byte("id,txt\n1,\"a \\\\ b\"\n"+long[7:]+`2,"say \"b\", c"`+"\n")), Options{})
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "--csv-escape") {
		t.Fatalf("escape detected after ambiguous rows: %v", err)
	}
}

// Compression and encoding are detected from the content, regardless of the file name.
func TestContentDetection(t *testing.T) {
	const plain, want = "id,txt\n1,größe\n2,b\n", "1|größe\n2|b"
	f := func(name string, data []byte, opt Options) {
		t.Helper()
		if got, err := texts(writeTemp(t, name, data), opt); err != nil || got != want {
			t.Fatalf("%s: %q, want %q (%v)", name, got, want, err)
		}
	}
	encode := func(e unicode.Endianness, b unicode.BOMPolicy) []byte {
		out, err := unicode.UTF16(e, b).NewEncoder().Bytes([]byte(plain))
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	var zipped, framed bytes.Buffer
	z, l := gzip.NewWriter(&zipped), lz4.NewWriter(&framed)
	z.Write(encode(unicode.LittleEndian, unicode.UseBOM)) // in-memory writes cannot fail
	l.Write([]byte(plain))
	z.Close()
	l.Close()
	latin, err := charmap.Windows1252.NewEncoder().Bytes([]byte(plain))
	if err != nil {
		t.Fatal(err)
	}
	f("saved by a browser.csv.gz", []byte(plain), Options{})
	f("a.csv", zipped.Bytes(), Options{})
	f("a.csv", framed.Bytes(), Options{})
	f("a.csv", encode(unicode.LittleEndian, unicode.UseBOM), Options{})
	f("a.csv", encode(unicode.BigEndian, unicode.UseBOM), Options{})
	f("a.csv", encode(unicode.LittleEndian, unicode.IgnoreBOM), Options{})
	f("a.csv", encode(unicode.BigEndian, unicode.IgnoreBOM), Options{})
	f("a.csv", latin, Options{Encoding: "windows-1252"})
	for _, e := range []utf32.Endianness{utf32.LittleEndian, utf32.BigEndian} {
		wide, err := utf32.UTF32(e, utf32.UseBOM).NewEncoder().Bytes([]byte(plain))
		if err != nil {
			t.Fatal(err)
		}
		f("a.csv", wide, Options{})
	}
	f("a.csv.lz4", framed.Bytes(), Options{})
	if _, err := texts(writeTemp(t, "a.csv", latin), Options{}); err == nil || !strings.Contains(err.Error(), "--encoding") {
		t.Errorf("text in another encoding: %v", err)
	}
	f("a.csv", append([]byte("\xef\xbb\xbf"), plain...), Options{})
}

func TestEmptyLineOfOneColumnIsNull(t *testing.T) {
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{Name: "n", Type: schema.Int32}}}
	f := func(text string, header []string, wantRows, wantNulls int) {
		t.Helper()
		b, err := readAll(writeTemp(t, "a.csv", []byte(text)), s, Options{Header: header})
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if nulls := b.Cols[0].Nulls.Count(); b.N != wantRows || nulls != wantNulls {
			t.Errorf("%q: got %d rows and %d NULLs, want %d and %d", text, b.N, nulls, wantRows, wantNulls)
		}
	}
	f("n\n1\n\n2", nil, 3, 1)
	f("\r\nn\r\n\r\n1\r\n\r\n", nil, 3, 2)
	f("\n1\n", []string{"n"}, 2, 1)
	f("n,m\n1,1\n\n2,2\n\n", nil, 2, 0)
}
