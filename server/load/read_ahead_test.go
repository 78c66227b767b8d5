package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestReadAhead checks that segments record the same rejected rows with and without read-ahead, and
// that an error in the decoder or in its caller stops the decoding goroutine.
func TestReadAhead(t *testing.T) {
	text, rejected := []byte("a,b\n"), int64(0)
	for i := range 70_000 {
		if i%997 == 0 || i/5000 == 4 || i > 69_990 {
			text, rejected = append(text, 'x'), rejected+1
		}
		text = fmt.Appendf(text, "%d,%s\n", i, "abc"[:i%7%4])
	}
	path := filepath.Join(t.TempDir(), "t.csv")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	s := &schema.Schema{Name: "t", Version: 1, Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.Int64}, {ID: 2, Name: "b", Type: schema.Text}}}
	opt := Options{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{}), RowsPerSegment: 15_000}
	load := func(workers int) map[string]Built {
		built, emit := collect()
		opt.Dir, opt.Workers = t.TempDir(), workers
		if sum, err := Build(t.Context(), opt, mustFind(t, path), emit); err != nil || sum.Rejected.Rows != rejected {
			t.Fatalf("%d rejected rows, want %d (error %v)", sum.Rejected.Rows, rejected, err)
		}
		return built
	}
	want, got := load(1), load(2)
	for name, b := range want {
		if got[name].CRC != b.CRC {
			t.Errorf("%s: checksum %08x, want %08x", name, got[name].CRC, b.CRC)
		}
	}
	errEmit := errors.New("upload failed")
	for _, opt.Strict = range []bool{false, true} {
		_, err := Build(t.Context(), opt, mustFind(t, path), func(context.Context, Built) error { return errEmit })
		if err == nil || errors.Is(err, errEmit) == opt.Strict {
			t.Errorf("strict = %v: unexpected error %v", opt.Strict, err)
		}
	}
}
