package archive

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestGuardKeepsFilesOfOtherClusters(t *testing.T) {
	ctx := t.Context()
	store, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	h := newHistory(t, "original")
	doc := []byte(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`)
	h.apply(t, &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: "t", Type: "REALTIME", Schema: clusterstate.MustParseSchema(doc), ConfigJson: []byte(`{}`)},
	}}})
	h.apply(t, &pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request: &pb.ProposePartitionsRequest{TableId: 1, Partitions: []*pb.Partition{{}}}}}})
	h.apply(t, &pb.Command{Body: &pb.Command_PutBackup{PutBackup: &pb.PutBackup{Backup: &pb.Backup{Name: "b", Uri: store.URI("backups/b.manifest")}}}})
	var shared string
	for seg := range h.st.Segments() {
		shared = "segments/t/" + seg.Name + "-00000001.seg"
	}
	if err := h.writer(t, store, "secret").Write(ctx, h.st); err != nil {
		t.Fatal(err)
	}

	check := func(cluster, key string, wantKept bool) {
		t.Helper()
		guard := NewGuard(store, store, func() string { return cluster }, slog.New(slog.DiscardHandler))
		if err := errors.Join(store.Put(ctx, key, strings.NewReader("x"), 1), guard.Delete(ctx, key)); err != nil {
			t.Fatal(err)
		}
		if _, err := store.Head(ctx, key); (err == nil) != wantKept {
			t.Errorf("cluster %s deleted %s: Head returns %v, want kept = %t", cluster, key, err, wantKept)
		}
	}
	for _, key := range []string{shared, "backups/b.manifest", "audit/original/1.zst"} {
		check("copy", key, true)
		check("original", key, false)
	}
	check("copy", "segments/t/own-00000001.seg", false)
}

// countingStore counts the objects that are read.
type countingStore struct {
	objstore.Store
	reads int
}

func (s *countingStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	s.reads++
	return s.Store.Get(ctx, key)
}

func TestGuardCachesStatesAndFailures(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		ctx := t.Context()
		files, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer files.Close()
		h := newHistory(t, "original")
		if err := h.writer(t, files, "secret").Write(ctx, h.st); err != nil {
			t.Fatal(err)
		}
		store := &countingStore{Store: files}
		guard := NewGuard(store, store, func() string { return "copy" }, slog.New(slog.DiscardHandler))
		check := func(when string, wantDeleted bool, wantReads int) {
			t.Helper()
			time.Sleep(stateTTL)
			store.reads = 0
			for _, key := range []string{"segments/t/a-00000001.seg", "segments/t/b-00000001.seg"} {
				err := errors.Join(files.Put(ctx, key, strings.NewReader("x"), 1), guard.Delete(ctx, key))
				if _, headErr := files.Head(ctx, key); (err == nil) != wantDeleted || (headErr != nil) != wantDeleted {
					t.Errorf("%s: Delete returns %v and Head %v, want deleted = %t", when, err, headErr, wantDeleted)
				}
			}
			if store.reads != wantReads {
				t.Errorf("%s: %d reads, want %d", when, store.reads, wantReads)
			}
		}
		check("first use", true, 1)
		check("unchanged archive", true, 0)
		unreadable := (&object{Position: Position{Index: 99}, cluster: "original", snapshot: true, parent: noParent, hash: strings.Repeat("1", 32)}).key()
		if err := files.Put(ctx, unreadable, strings.NewReader("garbage"), 7); err != nil {
			t.Fatal(err)
		}
		// Read tries twice, and then verifies both objects.
		check("unreadable archive", false, 4)
		if err := files.Delete(ctx, unreadable); err != nil {
			t.Fatal(err)
		}
		check("repaired archive", true, 0)
	})
}
