package archive

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func TestGuardKeepsFilesOfOtherClusters(t *testing.T) {
	ctx := t.Context()
	store, err := objstore.Open(ctx, "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	h := &history{st: state.New(), log: map[uint64][]byte{}}
	h.apply(t, &pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "original"}}})
	doc := []byte(`{"schemaName":"t"}`)
	h.apply(t, &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table:   &pb.Table{Name: "t", Type: "REALTIME", SchemaJson: doc, ConfigJson: []byte(`{}`)},
		Columns: []string{"a"}, Schema: &pb.Schema{Name: "t", Json: doc}}}})
	h.apply(t, &pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request: &pb.ProposePartitionsRequest{TableId: 1, Partitions: []*pb.Partition{{}}}}}})
	h.apply(t, &pb.Command{Body: &pb.Command_PutBackup{PutBackup: &pb.PutBackup{Backup: &pb.Backup{Name: "b", Uri: store.URI("backups/b.manifest")}}}})
	var shared string
	for seg := range h.st.Segments() {
		shared = "segments/t/" + seg.Name + "-00000001.seg"
	}
	if err := NewWriter(store, "original", "secret", vfs.OS, t.TempDir()).Write(ctx, h.st, h); err != nil {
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
