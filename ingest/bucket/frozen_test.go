package bucket

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
)

// A release that misread a ledger would ingest its files again.
func TestFrozenLedger(t *testing.T) {
	open := func(t *testing.T, f frozen.Fixture) *ledger {
		store, err := objstore.Open(t.Context(), "file://"+f.Dir, objstore.Options{})
		frozen.Must(t, err)
		t.Cleanup(func() { store.Close() })
		return newLedger(store, "")
	}
	files := func(i uint64) []ledgerFile {
		return []ledgerFile{{Key: fmt.Sprintf("clicks/%d.json", i), Version: "v1", Bytes: 100, Modified: 200}}
	}
	frozen.Write(t, "ledger", func(t *testing.T, f frozen.Fixture) {
		l := open(t, f)
		frozen.Must(t, l.add(t.Context(), files(0)))
		frozen.Must(t, l.writeSummary(t.Context()))
		frozen.Must(t, l.add(t.Context(), files(1)))
	})
	frozen.Read(t, "ledger", func(t *testing.T, f frozen.Fixture) {
		l := open(t, f)
		frozen.Must(t, os.Remove(f.Path(l.key(0)))) // only the summary lists the first file now
		frozen.Must(t, l.add(t.Context(), slices.Concat(files(0), files(1), files(2))))
		for _, i := range []uint64{1, 2} {
			if e, err := l.entry(t.Context(), i); err != nil || !slices.Equal(e.Files, files(i)) {
				t.Errorf("entry %d is %v, %v", i, e, err)
			}
		}
	})
}
