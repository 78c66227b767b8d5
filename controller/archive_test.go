package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// observedStore is a deep store that counts requests and can be made to fail them.
type observedStore struct {
	objstore.Store
	requests atomic.Int32
	writes   atomic.Int32 // requests that change the store
	down     atomic.Bool
}

var dryRun = recovery.RestoreOptions{DryRun: true}

func newObservedStore(t *testing.T) *observedStore {
	inner, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s := &observedStore{}
	s.Store = objstore.WithHooks(inner, objstore.Hooks{Before: func(_ context.Context, op objstore.Op, _ string) error {
		if op == objstore.OpPut || op == objstore.OpDelete {
			s.writes.Add(1)
		}
		if s.requests.Add(1); s.down.Load() {
			return errors.New("deep store is down")
		}
		return nil
	}})
	return s
}

func (n *testNode) awaitArchived(t *testing.T) {
	t.Helper()
	index := n.State().Index
	eventually(t, "the state is archived", func() bool { return n.archive.IsArchived(index) })
}

func (n *testNode) setGrace(t *testing.T, value string) {
	t.Helper()
	if _, err := n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_PutSetting{
		PutSetting: &pb.PutSetting{Key: settings.ReassignGrace, Value: value},
	}}); err != nil {
		t.Fatal(err)
	}
}

// recoveryPointMetric returns the time up to which the cluster state is archived, according to the
// archive's metric.
func (n *testNode) recoveryPointMetric(t *testing.T) time.Time {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(n.archive.Collector())
	families, err := registry.Gather()
	if err != nil || len(families) != 2 {
		t.Fatalf("got metrics %v, %v", families, err)
	}
	return time.UnixMilli(int64(families[1].Metric[0].Gauge.GetValue() * 1000))
}

func TestRecoveryPoint(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		store := newObservedStore(t)
		n := startSingleNode(t, func(c *Config) { c.DeepStore = store })
		n.awaitArchived(t)

		requests, writes, idleSince := store.requests.Load(), store.writes.Load(), time.Now()
		eventually(t, "the recovery point of an idle cluster advances", func() bool {
			return n.recoveryPointMetric(t).Sub(idleSince) > recovery.Period
		})
		time.Sleep(4 * archive.ScrubPeriod)
		// Each scrub lists the archive, and the first one reads the snapshot back.
		if requests, writes = store.requests.Load()-requests, store.writes.Load()-writes; requests > 5 || writes != 0 {
			t.Errorf("an idle cluster made %d requests in a minute, of which %d were writes", requests, writes)
		}

		store.down.Store(true)
		outage := time.Now()
		n.setGrace(t, "1m")
		stalled := func() bool {
			health, _ := n.Health()
			return health["state archive"] != ""
		}
		eventually(t, "the health reports the stall", stalled)
		if at := n.recoveryPointMetric(t); at.After(outage) {
			t.Errorf("the recovery point advanced to %v, after the outage began at %v", at, outage)
		}

		store.down.Store(false)
		eventually(t, "the stall ends", func() bool { return !stalled() && n.recoveryPointMetric(t).After(outage) })
		st, err := archive.Read(t.Context(), store, "", "")
		if err != nil {
			t.Fatal(err)
		}
		res, err := recovery.Restore(t.Context(), recovery.RestoreConfig{RestoreOptions: dryRun, DeepStore: store})
		if err != nil || res.Time.Before(outage.Truncate(time.Microsecond)) || st.Setting(settings.ReassignGrace) != "1m" {
			t.Errorf("got %+v, %v; want the change at %v", res, err, outage)
		}
	})
}

// The leader charges storage every minute. That alone must not make an idle cluster write.
func TestStorageUsageWaitsForNextChange(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		store := newObservedStore(t)
		n := startSingleNode(t, func(c *Config) { c.DeepStore = store })
		n.awaitArchived(t)
		writes, reports := store.writes.Load(), uint64(3)
		for i := range reports {
			report := &pb.RecordUsage{Source: state.StorageUsageSource, Number: i + 1}
			if _, err := n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_RecordUsage{RecordUsage: report}}); err != nil {
				t.Fatal(err)
			}
			n.awaitArchived(t)
		}
		if got := store.writes.Load() - writes; got != 0 {
			t.Errorf("the reports caused %d writes", got)
		}

		n.setGrace(t, "1m")
		n.awaitArchived(t)
		st, err := archive.Read(t.Context(), store, "", "")
		if err != nil {
			t.Fatal(err)
		}
		if got := st.Usage().Reported(state.StorageUsageSource); got != reports || st.Setting(settings.ReassignGrace) != "1m" {
			t.Errorf("the archive has %d reports and the setting %q", got, st.Setting(settings.ReassignGrace))
		}
	})
}

// The leader replaces a missing journal by itself, and reports the damage for as long as it cannot.
func TestLeaderRepairsArchive(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		ctx, files := t.Context(), newObservedStore(t)
		var readOnly atomic.Bool
		store := objstore.WithHooks(files, objstore.Hooks{Before: func(_ context.Context, op objstore.Op, _ string) error {
			if op == objstore.OpPut && readOnly.Load() {
				return objstore.ErrRejected
			}
			return nil
		}})
		n := startSingleNode(t, func(c *Config) { c.DeepStore = store })
		for _, grace := range []string{"1m", "2m", "3m"} {
			n.setGrace(t, grace)
			n.awaitArchived(t)
		}
		var keys []string
		if err := store.List(ctx, "state/", func(o objstore.Info) error { keys = append(keys, o.Key); return nil }); err != nil {
			t.Fatal(err)
		}
		readOnly.Store(true)
		if err := store.Delete(ctx, keys[len(keys)-2]); err != nil {
			t.Fatal(err)
		}
		n.awaitArchiveHealth(t, "is missing")
		if _, err := archive.Read(ctx, store, "", ""); !errors.Is(err, archive.ErrDamaged) {
			t.Errorf("reading an archive with a hole: %v", err)
		}

		readOnly.Store(false)
		n.awaitArchiveHealth(t, "")
		if st, err := archive.Read(ctx, store, "", ""); err != nil || st.Setting(settings.ReassignGrace) != "3m" {
			t.Errorf("the repaired archive lacks the last change (error: %v)", err)
		}
	})
}

// awaitArchiveHealth waits for up to 30 seconds until the health of the archive contains want. An
// empty want stands for a healthy archive.
func (n *testNode) awaitArchiveHealth(t *testing.T, want string) {
	t.Helper()
	testutil.EventuallyWithin(t, 30*time.Second, func() error {
		health, _ := n.Health()
		if got := health["state archive"]; !strings.Contains(got, want) || want == "" && got != "" {
			return fmt.Errorf("the health of the archive is %q, want %q", got, want)
		}
		return nil
	})
}

func TestLeaderReportsDamagedSegments(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		ctx, l := t.Context(), newLoader(t)
		load := l.begin("first", "append")
		l.stage(load.ID, "a", 1, 2)
		seg := l.State().Segment("a")
		key, err := l.store.Key(seg.GetUri())
		if err != nil {
			t.Fatal(err)
		}
		content := make([]byte, seg.Bytes)
		if err := errors.Join(l.store.GetRange(ctx, key, 0, content), l.store.Put(ctx, key, bytes.NewReader(content[:10]), 10)); err != nil {
			t.Fatal(err)
		}
		l.awaitArchiveHealth(t, key+" has 10 bytes")
		if err := l.store.Delete(ctx, key); err != nil {
			t.Fatal(err)
		}
		l.awaitArchiveHealth(t, key+" is missing")
		res, err := l.Heartbeat(ctx, &pb.HeartbeatRequest{InstanceId: loadServer})
		if err != nil || res.SuspectObjects["a"] != seg.TableId {
			t.Errorf("the server receives %v, %v", res, err)
		}
		if err := l.store.Put(ctx, key, bytes.NewReader(content), int64(len(content))); err != nil {
			t.Fatal(err)
		}
		l.awaitArchiveHealth(t, "")
	})
}

// A prefix that cannot be listed must neither hide the damage in others, nor make its own objects count as missing.
func TestScrubberContinuesAfterListError(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var denied atomic.Pointer[string]
		n := startSingleNode(t, func(c *Config) {
			c.ScrubInterval = time.Second
			c.DeepStore = objstore.WithHooks(newDeepStore(t), objstore.Hooks{Before: func(_ context.Context, op objstore.Op, key string) error {
				if prefix := denied.Load(); op == objstore.OpList && prefix != nil && strings.HasPrefix(key, *prefix) {
					return errors.New("access denied")
				}
				return nil
			}})
		})
		denied.Store(new("loads/"))
		tab := n.createTable(t)
		register(t, n, serverInstance("Server_a_1", 1))
		propose(t, n, tab.Id, 0)
		n.addDurableSegment(t, tab.Id, "loads/a.seg")
		n.addDurableSegment(t, tab.Id, "segments/b.seg")
		n.awaitArchiveHealth(t, "b.seg is missing")
		denied.Store(new("none/"))
		n.awaitArchiveHealth(t, "a.seg is missing")
		denied.Store(new("loads/"))
		time.Sleep(archive.ScrubPeriod)
		n.awaitArchiveHealth(t, "a.seg is missing") // known damage is not forgotten
	})
}

// addDurableSegment seals one row of partition 0 as a segment with the given key. It uploads nothing.
func (n *testNode) addDurableSegment(t *testing.T, table uint32, key string) (name string) {
	t.Helper()
	seg := consuming(n, table, 0)
	end := &pb.EndSegmentRequest{InstanceId: seg.Replicas[0], Segment: seg.Name, EndOffset: offset(int(seg.Sequence) + 1), Rows: 1, Records: 1}
	_, errEnd := n.EndSegment(t.Context(), end)
	_, errPublish := n.PublishSegment(t.Context(), &pb.PublishSegmentRequest{InstanceId: seg.Replicas[0], Segment: seg.Name})
	_, err := n.DurableSegment(t.Context(), &pb.DurableSegmentRequest{Segment: seg.Name, Uri: n.cfg.DeepStore.URI(key)})
	if err := errors.Join(errEnd, errPublish, err); err != nil {
		t.Fatal(err)
	}
	return seg.Name
}

// If the followers are stopped first, the leader loses its quorum before its next periodic archive
// pass. It must still archive the latest state when it shuts down.
func TestShutdownArchivesWithoutQuorum(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		store := newObservedStore(t)
		nodes := startThreeVoters(t, func(c *Config) { c.DeepStore = store })
		l := leader(t, nodes)
		l.awaitArchived(t)
		l.setGrace(t, "1m")
		for _, n := range nodes {
			if n != l {
				n.stop()
			}
		}
		eventually(t, "the leader steps down", func() bool { return !l.cluster.IsLeader() })
		l.stop()
		if st, err := archive.Read(t.Context(), store, "", ""); err != nil || st.Setting(settings.ReassignGrace) != "1m" {
			t.Errorf("the archive lacks the last change (error: %v)", err)
		}
	})
}

// A restore counts only the segments that queries see, both as recovered and as missing.
func TestRestoreCountsVisibleSegments(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := newLoader(t)
		for _, name := range []string{"replaced", "current"} {
			load := l.begin(name, "replace")
			l.stage(load.ID, name, 1, 2)
			l.serve("ONLINE", name)
			l.commit(load.ID, 1, 200, nil)
		}
		l.stage(l.begin("open", "append").ID, "staged", 3)
		st := l.State()
		check := func(rows, missing uint64) {
			t.Helper()
			res, err := recovery.Restore(t.Context(), recovery.RestoreConfig{RestoreOptions: dryRun, DeepStore: l.store, Imported: st})
			if err != nil {
				t.Fatal(err)
			}
			if res.Tables[0].Rows != rows || res.MissingRows() != missing {
				t.Errorf("got %+v, want %d rows and %d missing", res.Tables[0], rows, missing)
			}
		}
		remove := func(name string) {
			t.Helper()
			key, err := l.store.Key(st.Segment(name).GetUri())
			if err = errors.Join(err, l.store.Delete(t.Context(), key)); err != nil {
				t.Fatal(err)
			}
		}
		check(2, 0)
		remove("replaced")
		remove("staged")
		check(2, 0)
		remove("current")
		check(0, 2)
	})
}

// TestChangeClusterSecret follows "Change the cluster secret" in docs/operations/backup-restore.md.
func TestChangeClusterSecret(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const verifier = "SCRAM-SHA-256$4096:c2FsdA==$a2V5:a2V5"
		ctx, store, dir := t.Context(), newObservedStore(t), t.TempDir()
		n := startSingleNode(t, func(c *Config) { c.DeepStore, c.DataDir, c.Secret = store, dir, "old" })
		user := &pb.User{Name: "operator", Admin: true, ScramVerifier: verifier}
		if _, err := n.cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: user}}}); err != nil {
			t.Fatal(err)
		}
		n.awaitArchived(t)
		n.stop()
		var oldKeys []string
		err := store.List(ctx, "state/", func(o objstore.Info) error { oldKeys = append(oldKeys, o.Key); return nil })
		if err != nil || len(oldKeys) == 0 {
			t.Fatalf("the archive has the objects %v (error: %v)", oldKeys, err)
		}
		checkRestorable := func() {
			t.Helper()
			if st, err := archive.Read(ctx, store, "", "new"); err != nil || st.User("operator").GetScramVerifier() != verifier {
				t.Errorf("the new secret does not restore the password (error: %v)", err)
			}
		}

		n = startSingleNode(t, func(c *Config) { c.DeepStore, c.DataDir, c.Secret = store, dir, "new" })
		n.setGrace(t, "1m")
		n.awaitArchived(t)
		checkRestorable()

		job, err := n.jobs.Begin(ctx, &pb.Job{Kind: clusterstate.JobWipe, Subject: "cluster"})
		if err != nil {
			t.Fatal(err)
		}
		testutil.EventuallyWithin(t, gc.WipeTimeout, func() error {
			if got := n.State().Job(job.Id); got.GetStatus() != pb.JobStatus_JOB_DONE {
				return fmt.Errorf("the wipe has not finished: %v", got)
			}
			return nil
		})
		checkRestorable()
		for _, key := range oldKeys {
			if _, err := store.Head(ctx, key); !errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("%s was written with the old secret and survived the wipe (error: %v)", key, err)
			}
		}
	})
}
