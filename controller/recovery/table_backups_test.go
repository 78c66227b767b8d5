package recovery

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

func TestReadManifestDetectsLoss(t *testing.T) {
	store, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	const key = "backups/a.manifest"
	bk, backup := &Backups{DeepStore: store}, &pb.Backup{Uri: store.URI(key)}
	_, err = bk.ReadManifest(t.Context(), backup)
	if !errors.Is(err, ErrManifestLost) {
		t.Errorf("got %v, want %v", err, ErrManifestLost)
	}

	raw, err := proto.Marshal(&pb.Manifest{Table: &pb.Table{Name: "events"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Put(t.Context(), key, bytes.NewReader(raw), int64(len(raw))); err != nil {
		t.Fatal(err)
	}
	_, err = bk.ReadManifest(t.Context(), backup) // wrong checksum
	if !errors.Is(err, ErrManifestLost) {
		t.Errorf("got %v, want %v", err, ErrManifestLost)
	}

	backup.Crc = crc32c.Sum(raw)
	m, err := bk.ReadManifest(t.Context(), backup)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := m.Table.Name, "events"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHybridBackupReferencesBothLedgers(t *testing.T) {
	b := &pb.Backup{Name: "b", Lineage: "realtime", OfflineLineage: "offline"}
	st, err := state.FromRecords(slices.Values([]*pb.SnapshotRecord{{Body: &pb.SnapshotRecord_Backup{Backup: b}}}))
	if err != nil {
		t.Fatal(err)
	}
	for lineage, want := range map[string]bool{"realtime": false, "offline": false, "other": true} {
		if got := Unreferenced(st)(clusterstate.LedgerPrefix + lineage + "/1"); got != want {
			t.Errorf("ledger %s: unreferenced = %t, want %t", lineage, got, want)
		}
	}
}
