package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// pointIDLength is the number of leading digits of an object's hash that name its point.
const pointIDLength = 12

// Point is an archived state that can be restored.
type Point struct {
	Position
	// ID is unique across timelines.
	ID      string
	Cluster string
}

func (o *object) point() Point {
	return Point{Position: o.Position, ID: o.hash[:pointIDLength], Cluster: o.cluster}
}

// AmbiguousError is returned by Read if a hole or a fork leaves no single latest state.
type AmbiguousError struct {
	// Cause wraps ErrDamaged or ErrForked, unless the store holds several timelines.
	Cause error
	// Points are the last states of all intact chains, newest first within each timeline.
	Points []Point
}

// Error implements error.
func (e *AmbiguousError) Error() string {
	if len(e.Points) == 0 {
		return e.Cause.Error() + "; no point can be restored"
	}
	lines := []string{e.Cause.Error(), "These points can be restored:"}
	for _, p := range e.Points {
		lines = append(lines, fmt.Sprintf("  %s  cluster %s, %s", p.ID, p.Cluster, p.Position))
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns the cause.
func (e *AmbiguousError) Unwrap() error { return e.Cause }

// Clusters returns the IDs of the clusters that have an archive in a store.
func Clusters(ctx context.Context, store objstore.Store) ([]string, error) {
	var out []string
	err := objstore.Scan(ctx, store, prefix, "", func(info objstore.Info) (skipTo string) {
		id, ok := clusterOf(info.Key)
		if !ok {
			return ""
		}
		out = append(out, id)
		return objstore.EndOf(prefix + id + "/")
	})
	return out, err
}

// Read restores the latest archived state of a cluster. cluster may be "" if the store holds only
// one. Read never falls back to an earlier state; see AmbiguousError.
func Read(ctx context.Context, store objstore.Store, cluster, clusterSecret string) (*state.State, error) {
	st, _, err := ReadPoint(ctx, store, cluster, "", clusterSecret)
	return st, err
}

// ReadPoint is like Read, but restores the point with the given ID unless id is "". It also returns
// the point that it has restored.
func ReadPoint(ctx context.Context, store objstore.Store, cluster, id, clusterSecret string) (*state.State, Point, error) {
	r, err := newReader(ctx, store, cluster, clusterSecret)
	if err != nil {
		return nil, Point{}, err
	}
	st, o, err := r.read(ctx, id)
	if errors.Is(err, ErrDamaged) {
		// A running cluster may have replaced the listed objects with a snapshot.
		st, o, err = r.read(ctx, id)
	}
	switch {
	case err == nil && st.Redacted():
		return nil, Point{}, fmt.Errorf("%s precedes an erasure, so it can be restored only by its time, and only if the latest state is intact", o.key())
	case err == nil:
		return st, o.point(), nil
	case errors.Is(err, ErrDamaged), errors.Is(err, ErrForked), errors.Is(err, errSeveralClusters):
		points, listErr := r.intactPoints(ctx)
		if listErr != nil {
			return nil, Point{}, fmt.Errorf("%w; could not determine which points can be restored: %w", err, listErr)
		}
		return nil, Point{}, &AmbiguousError{Cause: err, Points: points}
	}
	return nil, Point{}, err
}

var errSeveralClusters = errors.New("the deep store contains the state of several clusters; specify one")

// reader reads the timelines of some clusters.
type reader struct {
	store    objstore.Store
	clusters []string
	open     func(string) string // decrypts credentials
}

// newReader returns a reader for a cluster, or for all clusters if cluster is "".
func newReader(ctx context.Context, store objstore.Store, cluster, clusterSecret string) (r *reader, err error) {
	r = &reader{store: store, clusters: []string{cluster}}
	_, r.open = Seal(clusterSecret)
	if cluster == "" {
		r.clusters, err = Clusters(ctx, store)
	}
	return r, err
}

// read restores the point with the given ID, or the latest state if id is "".
func (r *reader) read(ctx context.Context, id string) (*state.State, *object, error) {
	if id == "" && len(r.clusters) > 1 {
		return nil, nil, errSeveralClusters
	}
	for _, cluster := range r.clusters {
		t, err := list(ctx, r.store, cluster)
		if err != nil {
			return nil, nil, err
		}
		if head := t.head(); id == "" && head != nil {
			st, err := r.replay(ctx, t, head, t.tips())
			return st, head, err
		}
		for _, o := range t {
			if o.point().ID == id {
				st, err := r.replay(ctx, t, o, nil)
				return st, o, err
			}
		}
	}
	switch {
	case id != "":
		return nil, nil, fmt.Errorf("%s contains no point %q", r.store.URI(prefix), id)
	case len(r.clusters) == 0:
		return nil, nil, fmt.Errorf("no cluster state found in %s", r.store.URI(prefix))
	}
	return nil, nil, fmt.Errorf("%s contains no state for cluster %s", r.store.URI(prefix), r.clusters[0])
}

// replay restores the state of target. It returns ErrForked if one of others, which are not newer
// than target, does not belong to the history of that state.
func (r *reader) replay(ctx context.Context, t timeline, target *object, others []*object) (*state.State, error) {
	links, err := t.chain(target)
	if err != nil {
		return nil, err
	}
	base := links[0]
	// unseen holds the timestamps of the commands at which the other objects end.
	unseen := map[int64]bool{}
	for _, o := range others {
		unseen[o.micros()] = o != target && o.exact() && o.Index > base.Index
	}
	st, err := r.apply(ctx, links, func(cmd *pb.Command) bool {
		delete(unseen, cmd.TimeMicros)
		return true
	})
	if err != nil {
		return nil, err
	}
	for _, o := range others {
		if unseen[o.micros()] || o.Index <= base.Index && o.Contradicts(base.Position) {
			return nil, fmt.Errorf("%w: %s does not lead to %s", ErrForked, o.key(), target.key())
		}
	}
	return st, nil
}

// apply reads the snapshot of a chain and applies its journals. It stops applying a journal at the
// first command that accept rejects.
func (r *reader) apply(ctx context.Context, links []*object, accept func(*pb.Command) bool) (st *state.State, err error) {
	if err := links[0].get(ctx, r.store, func(in io.Reader) (err error) {
		st, err = state.Read(in)
		return err
	}); err != nil {
		return nil, err
	}
	st = st.WithSecrets(r.open)
	for _, o := range links[1:] {
		if err := o.get(ctx, r.store, func(in io.Reader) (err error) {
			st, err = st.Replay(in, func(cmd *pb.Command) bool {
				state.MapSecrets(cmd, r.open)
				return accept(cmd)
			})
			return err
		}); err != nil {
			return nil, err
		}
	}
	return st, nil
}

// intactPoints verifies the last two snapshots and their journals, and returns the ends of the chains
// that are intact.
func (r *reader) intactPoints(ctx context.Context) (points []Point, err error) {
	for _, cluster := range r.clusters {
		t, err := list(ctx, r.store, cluster)
		if err != nil {
			return nil, err
		}
		intact, from := timeline{}, t.fallbackIndex()
		for _, o := range t.oldestFirst() {
			if o.Index < from || !o.snapshot && intact[o.parent] == nil {
				continue
			}
			if err := o.get(ctx, r.store, nil); err == nil {
				intact[o.hash] = o
			} else if !errors.Is(err, ErrDamaged) {
				return nil, err
			}
		}
		for _, o := range intact.tips() {
			points = append(points, o.point())
		}
	}
	return points, nil
}
