package recovery

import (
	"bytes"
	"errors"
	"hash/crc32"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

func TestReadManifestDetectsLoss(t *testing.T) {
	store, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	const key = "backups/a.manifest"
	mgr, backup := &Backups{DeepStore: store}, &pb.Backup{Uri: store.URI(key)}
	_, err = mgr.ReadManifest(t.Context(), backup)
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
	_, err = mgr.ReadManifest(t.Context(), backup) // wrong checksum
	if !errors.Is(err, ErrManifestLost) {
		t.Errorf("got %v, want %v", err, ErrManifestLost)
	}

	backup.Crc = crc32.Checksum(raw, castagnoli)
	m, err := mgr.ReadManifest(t.Context(), backup)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := m.Table.Name, "events"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
