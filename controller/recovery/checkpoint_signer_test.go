package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// checkpointStore holds a checkpoint for each of the first commits of cluster "c", and counts the keys that it lists.
type checkpointStore struct {
	objstore.Store
	keys   []string
	listed int
}

func (s *checkpointStore) ListAfter(_ context.Context, _, after string, visit func(objstore.Info) error) error {
	first, _ := slices.BinarySearch(s.keys, after+"\x00")
	for _, key := range s.keys[first:] {
		s.listed++
		if err := visit(objstore.Info{Key: key}); err != nil {
			return err
		}
	}
	return nil
}

func (s *checkpointStore) Get(_ context.Context, key string) (io.ReadCloser, error) {
	data, err := json.Marshal(attestation.Envelope{Payload: fmt.Sprintf(`{"commit":%d}`, slices.Index(s.keys, key)+1)})
	return io.NopCloser(bytes.NewReader(data)), err
}

// Checkpoints are never deleted. A new leader, and a controller that has seconds to shut down, must find the latest one
// without listing them all.
func TestFindLatestCheckpoint(t *testing.T) {
	var keys []string
	for commit := range uint64(100_000) {
		keys = append(keys, attestation.CheckpointKey("c", commit+1))
	}
	for _, c := range []struct{ signed, head uint64 }{{0, 1}, {0, 5000}, {1, 5000}, {100_000, 100_000}, {100_000, 99_990}, {100_000, 103_000}} {
		store := &checkpointStore{keys: keys[:c.signed]}
		latest, err := (&checkpointSigner{arc: &Archive{DeepStore: store}}).readLatest(t.Context(), "c", c.head)
		if err != nil {
			t.Fatal(err)
		}
		if latest.Commit != c.signed || store.listed > 10_000 {
			t.Errorf("%+v: found commit %d after listing %d keys", c, latest.Commit, store.listed)
		}
	}
}
