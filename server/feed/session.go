package feed

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/server/instance"
)

// session ingests the tables of a commit group from their committed offsets, until an error occurs or their
// settings change. It is a pipeline: each table's feeder submits units, gather groups the units into
// commits, and runCommits proposes each commit while the next is being gathered.
type session struct {
	env     *instance.Env
	svc     *Service
	ctx     context.Context
	cancel  context.CancelCauseFunc
	group   []*Feed
	feeders []*feeder // one for each element of group
	units   chan *microBatch
	commits chan *pendingCommit
	stopped chan *blockSink // notifies gather that a reader will send no more rows
	writers writerLock

	committedIndex atomic.Uint64 // log index of the session's last commit
	// committingSince is when the commit in progress began, or nil.
	committingSince atomic.Pointer[time.Time]
}

// commitGroup returns the feeds that commit together with fd, including fd, in the order of their table IDs.
// The first one runs the session for all. A paused table is in a group of its own.
// The result is nil if this server has not started all of the feeds yet.
func (fd *Feed) commitGroup() []*Feed {
	st := fd.env.View.State()
	group, own := []*Feed{fd}, st.Tables[fd.Def().ID]
	if !isActive(own) || boundaryTopic(own.Def) == "" {
		return group
	}
	var candidates []*clusterview.Table
	for _, t := range st.Tables {
		if t != own && isActive(t) && shareBoundaries(own.Def, t.Def) && fd.svc.sameOwner(own.Def, t.Def) {
			candidates = append(candidates, t)
		}
	}
	// All members must find the same group, so it is the transitive closure of readSameStream.
	members := []*clusterview.Table{own}
	for i := 0; i < len(members); i++ {
		candidates = slices.DeleteFunc(candidates, func(t *clusterview.Table) bool {
			joins := readSameStream(members[i], t)
			if joins {
				members = append(members, t)
			}
			return joins
		})
	}
	for _, t := range members[1:] {
		other, started := fd.svc.feeds.Load(t.Def.ID)
		if !started {
			return nil
		}
		group = append(group, other.(*Feed))
	}
	slices.SortFunc(group, func(a, b *Feed) int { return cmp.Compare(a.Def().ID, b.Def().ID) })
	return group
}

// sameOwner reports whether two tables have the same owner. One user's table must not hold up another's.
func (s *Service) sameOwner(a, b *schema.Table) bool {
	st, known := s.env.View.State(), s.owners.Load()
	if known == nil || known.version != st.TablesVersion {
		known = &tableOwners{st.TablesVersion, access.New(maps.Values(st.Users), maps.Values(st.Objects), nil)}
		s.owners.Store(known)
	}
	return known.model.Owner(a.ID) == known.model.Owner(b.ID)
}

// tableOwners caches the access model of one clusterview.State.TablesVersion.
type tableOwners struct {
	version uint64
	model   *access.Model
}

// isActive reports whether t, which may be nil, has a feed and can take records.
func isActive(t *clusterview.Table) bool {
	return t != nil && t.Def != nil && t.Def.Source() == schema.SourceStreamAndSQL &&
		t.Pause() == nil && len(t.Bucket(0).Segment().GetReplicas()) > 0
}

// boundaryTopic returns the topic whose records decide where the commits of t may end, or "" if they may
// end after any record.
func boundaryTopic(t *schema.Table) string {
	s := t.Config.Stream
	if s == nil || s.Commits.Marker == "" && !t.Config.AppliesChanges() {
		return ""
	}
	return cmp.Or(s.Commits.TransactionTopic, s.Topic)
}

// shareBoundaries reports whether the same records end the units of a, which has a boundaryTopic, and of b,
// provided that readSameStream is true. The offsets of two tables in an S3 prefix are not comparable, because
// each table has its own ledger.
func shareBoundaries(a, b *schema.Table) bool {
	x, y := a.Config.Stream, b.Config.Stream
	return boundaryTopic(a) == boundaryTopic(b) && x.Kind == y.Kind && x.Kind != "s3" && x.PartitionSubset() == y.PartitionSubset() &&
		x.Commits.Marker == y.Commits.Marker && x.Commits.TransactionTopic == y.Commits.TransactionTopic
}

// readSameStream reports whether the boundary topics of two tables, which have the same name, are the same topic.
// The stream's own ID proves that even if the tables have other broker lists, credentials or tuning.
func readSameStream(a, b *clusterview.Table) bool {
	if maps.Equal(a.Def.Config.Stream.Properties, b.Def.Config.Stream.Properties) {
		return true
	}
	others := committedPositions(b)
	return slices.ContainsFunc(streamPositions(a), func(at *pb.StreamPosition) bool {
		return at.Stream != "" && at.Stream == others[at.Partition].GetStream()
	})
}

// runSession runs one session of a commit group.
func (s *Service) runSession(group []*Feed) error {
	ctx, cancel := context.WithCancelCause(group[0].Ctx)
	defer cancel(nil)
	ses := &session{
		env: s.env, svc: s, ctx: ctx, cancel: cancel, group: group,
		units: make(chan *microBatch), commits: make(chan *pendingCommit), stopped: make(chan *blockSink),
	}
	ses.writers.holder, ses.writers.users = s.locks.NewHolder(s.env.OwnerOf(group[0].Def().ID), func() {}), map[*feeder]bool{}
	defer ses.writers.admitAll()
	defer ses.leaveBuffers()
	stages := []func() error{ses.watch, ses.gather, ses.runCommits}
	for _, fd := range group {
		f := newFeeder(ses, fd)
		if !fd.feeder.CompareAndSwap(nil, f) { // the session of the table's previous group is about to end
			retry.Sleep(ctx, s.ElectionInterval/4)
			return errSessionObsolete
		}
		defer f.close()
		ses.feeders, stages = append(ses.feeders, f), append(stages, f.stages()...)
		s.env.Log.Info("transactional stream ingestion started", "table", f.table.Name)
		fd.Stream.RequestDiscovery()
	}
	var tasks sync.WaitGroup
	for _, run := range stages {
		safego.Go(&tasks, run, ses.abortOn)
	}
	tasks.Wait()
	return context.Cause(ctx)
}

// abortOn ends the session with err, unless err is nil.
func (s *session) abortOn(err error) {
	if err != nil {
		s.cancel(err)
	}
}

// watch ends the session when it is outdated or another server takes over.
func (s *session) watch() error {
	for retry.Sleep(s.ctx, s.svc.ElectionInterval) {
		if feeds, _ := s.group[0].isFeeder(); !feeds || s.outdated() {
			return errSessionObsolete
		}
	}
	return nil
}

// outdated reports whether the commit group or one of its tables has changed.
func (s *session) outdated() bool {
	return slices.ContainsFunc(s.feeders, (*feeder).obsolete) || !slices.Equal(s.group, s.group[0].commitGroup())
}

// send sends a value on a channel, unless ctx ends first.
func send[T any](ctx context.Context, to chan<- T, value T) error {
	select {
	case to <- value:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// receive receives a value from a channel, unless ctx ends first.
func receive[T any](ctx context.Context, from <-chan T) (value T, err error) {
	select {
	case value = <-from:
		return value, nil
	case <-ctx.Done():
		return value, ctx.Err()
	}
}
