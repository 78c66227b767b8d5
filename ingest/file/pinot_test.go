package file

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

const pinotSamples = "../pinotseg/testdata/"

func untar(t *testing.T, path string) (dir string) {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := os.Open(path)
	must(err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	must(err)
	dir = t.TempDir()
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		must(err)
		if h.Typeflag == tar.TypeReg {
			b, err := io.ReadAll(r)
			must(errors.Join(err, os.MkdirAll(filepath.Dir(filepath.Join(dir, h.Name)), 0o755), os.WriteFile(filepath.Join(dir, h.Name), b, 0o644)))
		}
	}
}

// TestPinotSegments compares segments built by Pinot with their source file.
func TestPinotSegments(t *testing.T) {
	f := func(path string, rows, columns int) {
		t.Helper()
		inputs, err := Find(t.Context(), []string{path}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := inputs[0].Fingerprints(); err != nil {
			t.Error(err)
		}
		proposed, err := Infer(t.Context(), inputs, InferOptions{Table: "samples"})
		if err != nil {
			t.Fatal(err)
		}
		got, err := readAll(path, proposed.Schema, Options{})
		if err != nil || len(got.Cols) != columns {
			t.Fatalf("%s: %d columns, %v", path, len(proposed.Schema.Fields), err)
		}
		for i, field := range proposed.Schema.Fields {
			key, _, _ := strings.Cut(field.Name, "_")
			want, err := readAll(pinotSamples+"rows.jsonl", &schema.Schema{Fields: []schema.Field{{Name: key, Type: field.Type}}}, Options{})
			if err != nil || got.N != rows {
				t.Fatalf("%s: %d rows, %v", field.Name, got.N, err)
			}
			for row := range rows {
				if a, b := show(got.Cols[i], row), show(want.Cols[0], row); a != b {
					t.Errorf("%s, %s, row %d: %v, want %v", path, field.Name, row, a, b)
					break
				}
			}
		}
	}
	f(pinotSamples+"every.tar.gz", 150, 161)
	f(pinotSamples+"old.tar.gz", 20, 14)
	f(untar(t, pinotSamples+"old.tar.gz"), 20, 14)
	f(untar(t, pinotSamples+"few.tar.gz"), 20, 14)
	f(untar(t, pinotSamples+"few.tar.gz")+"/few/v3", 20, 14)
}

func TestPinotErrors(t *testing.T) {
	f := func(path string, field schema.Field, class error, want string) {
		t.Helper()
		_, err := readAll(path, &schema.Schema{Fields: []schema.Field{field}}, Options{Format: Pinot})
		if !errors.Is(err, class) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", field.Name, err, want)
		}
	}
	id := schema.Field{Name: "id_dict", Type: schema.Int64}
	f(pinotSamples+"refused.tar.gz", id, nil, "")
	f(pinotSamples+"refused.tar.gz", schema.Field{Name: "text_clp", Type: schema.Text}, ErrUnsupported, `column "text_clp": not supported: the CLP codec`)
	f(pinotSamples+"few.tar.gz", schema.Field{Name: "ints_dict", Type: schema.Int32}, ErrMismatch, "the file has lists")
	f(pinotSamples+"few.tar.gz", schema.Field{Name: "long_dict", Type: schema.Int32}, ErrMismatch, "out of range")
	f(pinotSamples+"every.tar.gz", schema.Field{Name: "long_dict", Type: schema.Int64, NotNull: true}, nil, "")
	f(pinotSamples+"rows.jsonl", id, ErrCorrupt, "not a tar archive")
	whole, err := os.ReadFile(pinotSamples + "few.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	whole[len(whole)-6] ^= 1
	for _, b := range [][]byte{whole, whole[:len(whole)/2]} {
		path := filepath.Join(t.TempDir(), "segment")
		if err := os.WriteFile(path, b, 0o644); err != nil {
			t.Fatal(err)
		}
		f(path, id, ErrCorrupt, "")
	}
}

// An archive among files of other formats is skipped.
func TestArchiveAmongFiles(t *testing.T) {
	dir := t.TempDir()
	f := func(name string, want Format, wantSkipped int) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		skipped := 0
		inputs, err := Find(t.Context(), []string{dir}, Options{Skipped: func(string) { skipped++ }})
		if err != nil || len(inputs) != 1 || inputs[0].Format != want || skipped != wantSkipped {
			t.Errorf("with %s: %v, %d skipped, %v", name, inputs, skipped, err)
		}
	}
	f("a.tar.gz", Pinot, 0)
	f("b.csv", CSV, 1)
}
