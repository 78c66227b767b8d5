package archive

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// Clusters returns the ids of the clusters that have an archive in a store.
func Clusters(ctx context.Context, store objstore.Store) ([]string, error) {
	var out []string
	err := store.List(ctx, prefix, func(info objstore.Info) error {
		id, _, ok := strings.Cut(strings.TrimPrefix(info.Key, prefix), "/")
		if _, is := parseKey(info); ok && is && !slices.Contains(out, id) {
			out = append(out, id)
		}
		return nil
	})
	return out, err
}

// Read restores the latest archived state of a cluster. cluster may be "" if the store holds only
// one.
func Read(ctx context.Context, store objstore.Store, cluster, clusterSecret string) (*state.State, error) {
	if cluster == "" {
		ids, err := Clusters(ctx, store)
		switch {
		case err != nil:
			return nil, err
		case len(ids) == 0:
			return nil, fmt.Errorf("no cluster state found in %s", store.URI(prefix))
		case len(ids) > 1:
			return nil, fmt.Errorf("%s contains the state of several clusters; specify one of: %s", store.URI(prefix), strings.Join(ids, ", "))
		}
		cluster = ids[0]
	}
	objects, err := list(ctx, store, cluster)
	if err != nil {
		return nil, err
	}
	links, _ := chain(objects)
	if len(links) == 0 {
		return nil, fmt.Errorf("%s contains no state for cluster %s", store.URI(prefix), cluster)
	}
	_, open := Seal(clusterSecret)
	var st *state.State
	for _, o := range links {
		err := get(ctx, store, o.key, func(r io.Reader) (err error) {
			if o.snapshot {
				st, err = state.Read(r)
				return err
			}
			next, err := st.Replay(r, func(cmd *pb.Command) { state.MapSecrets(cmd, open) })
			if err == nil {
				st = next
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		if o.snapshot {
			st = st.WithSecrets(open)
		}
	}
	return st, nil
}

// TimeOf returns the recovery point of an archived state: the state includes every commit that was
// acknowledged before that time. It returns the zero time if the archive does not record it.
func TimeOf(ctx context.Context, store objstore.Store, st *state.State) (time.Time, error) {
	objects, err := list(ctx, store, st.ClusterID)
	return timeAt(objects, st.Index), err
}

// TermOf returns the Raft term of the last log entry of an archived state, or 0 if the archive does
// not record it.
func TermOf(ctx context.Context, store objstore.Store, st *state.State) (term uint64, err error) {
	objects, err := list(ctx, store, st.ClusterID)
	for _, o := range objects {
		if o.to == st.Index {
			term = max(term, o.term)
		}
	}
	return term, err
}

// timeAt returns the latest recovery point among the archive objects that end at or before index.
func timeAt(objects []object, index uint64) (at time.Time) {
	for _, o := range objects {
		if o.to <= index && o.time.After(at) {
			at = o.time
		}
	}
	return at
}
