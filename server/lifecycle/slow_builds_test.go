package lifecycle

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// newServiceWithTables returns a service with one table for each of owners, and an ended segment of each table.
func newServiceWithTables(t *testing.T, owners ...string) (s *Service, segs []*pb.Segment) {
	var state []*pb.Change
	for i, owner := range owners {
		id, table := uint32(i+1), instancetest.Table("")
		table.GetTable().ConfigJson = bytes.Replace(table.GetTable().ConfigJson, []byte(`"streamConfigs"`), []byte(`"enableDefaultStarTree":true,"streamConfigs"`), 1)
		table.GetTable().Id, table.GetTable().Name = id, fmt.Sprint("t", id)
		seg := &pb.Segment{Name: fmt.Sprintf("t%d__0__0__20260101T000000.000Z", id), TableId: id, Rows: 3, SchemaVersion: 1, Status: pb.SegmentStatus_SEGMENT_ENDED}
		acl := &pb.SQLObject{Id: access.ACLID(id), Kind: access.KindACL, Definition: fmt.Appendf(nil, `{"owner":%q}`, owner)}
		state = append(state, table, &pb.Change{Entity: &pb.Change_Segment{Segment: seg}}, &pb.Change{Entity: &pb.Change_Object{Object: acl}})
		segs = append(segs, seg)
	}
	return New(instancetest.NewEnv(t, "a", state...), segstore.NewSet(), nil, nil, nil, nil, Config{}), segs
}

// queueSeal queues a seal as the reconcile loop does. The result receives its error.
func queueSeal(s *Service, seg *pb.Segment, write func(context.Context, build.StarTreeCompiler) error) <-chan error {
	done, table := make(chan error, 1), s.env.View.State().Tables[seg.TableId]
	queue, _ := s.NextStep(table, seg, s.segments.NewHandle(table, seg, segstore.StateBuilding))
	s.env.QueueTask(queue, seg.Name, func(ctx context.Context) error {
		done <- s.runBuild(ctx, s.seals, table, seg, write)
		return nil
	})
	synctest.Wait()
	return done
}

func takes(d time.Duration) func(context.Context, build.StarTreeCompiler) error {
	return func(ctx context.Context, _ build.StarTreeCompiler) error {
		retry.Sleep(ctx, d)
		return ctx.Err()
	}
}

func TestOwnersTakeTurnsToSeal(t *testing.T) {
	const tables = 300 // more than a task queue has workers
	for busyOwners, wantWait := range map[int]time.Duration{1: 0, 2: maxSealTime} {
		synctest.Test(t, func(t *testing.T) {
			owners := []string{"other"}
			for i := range tables {
				owners = append(owners, fmt.Sprint("busy", i%busyOwners))
			}
			s, segs := newServiceWithTables(t, owners...)
			for _, seg := range segs[1:] {
				queueSeal(s, seg, takes(time.Minute))
			}
			start := time.Now()
			if err := <-queueSeal(s, segs[0], takes(0)); err != nil || time.Since(start) != wantWait {
				t.Errorf("beside %d busy owners: got %v after %v, want a wait of %v", busyOwners, err, time.Since(start), wantWait)
			}
		})
	}
}

func TestSlowStarTreesLeaveTheLaneOfSeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, segs := newServiceWithTables(t, "", "")
		slowTrees := func(ctx context.Context, trees build.StarTreeCompiler) error {
			_, release := trees.ForBuild(ctx)
			defer release()
			return takes(time.Hour)(ctx, trees)
		}
		if err := <-queueSeal(s, segs[0], slowTrees); !errors.Is(err, errBuildInterrupted) {
			t.Fatalf("the first attempt: got %v, want an interruption", err)
		}
		synctest.Wait()
		start, second := time.Now(), queueSeal(s, segs[0], slowTrees)
		if err := <-queueSeal(s, segs[1], takes(0)); err != nil || time.Since(start) > 0 {
			t.Errorf("the owner's other table: got %v after %v", err, time.Since(start))
		}
		if err := <-second; err != nil {
			t.Errorf("the second attempt: %v", err)
		}
		if err := <-queueSeal(s, &pb.Segment{Name: "deleted", TableId: segs[1].TableId}, takes(time.Second)); !errors.Is(err, errBuildInterrupted) {
			t.Errorf("a deleted segment: got %v, want an interruption", err)
		}
	})
}

func TestSecondLongSealMakesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, segs := newServiceWithTables(t, "a", "b", "c")
		first := queueSeal(s, segs[0], takes(time.Hour))
		time.Sleep(time.Second)
		second := queueSeal(s, segs[1], takes(time.Hour))
		if time.Sleep(time.Minute); len(second) > 0 {
			t.Fatal("a seal was interrupted although no owner was waiting")
		}
		for _, want := range []error{errBuildInterrupted, nil} {
			start := time.Now()
			if err := <-queueSeal(s, segs[2], takes(0)); err != nil || time.Since(start) > time.Second {
				t.Errorf("the third owner: got %v after %v", err, time.Since(start))
			}
			if err := <-second; !errors.Is(err, want) {
				t.Fatalf("the second seal: got %v, want %v", err, want)
			}
			synctest.Wait()
			second = queueSeal(s, segs[1], takes(time.Hour))
		}
		if err := <-first; err != nil {
			t.Errorf("the first seal: %v", err)
		}
	})
}

func TestOneOwnerCannotHoldUpBackgroundBuilds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newServiceWithTables(t)
		lanes := []*lane{s.slowBuilds, s.reindexes}
		for _, l := range lanes {
			s.env.WG.Go(func() { _ = l.run(t.Context(), "busy", func() error { return takes(time.Hour)(t.Context(), nil) }) })
		}
		synctest.Wait()
		for _, l := range lanes {
			start := time.Now()
			if err := l.run(t.Context(), "other", func() error { return nil }); err != nil || time.Since(start) > 0 {
				t.Errorf("%s: got %v after %v", l.name, err, time.Since(start))
			}
		}
	})
}

func TestLongReindexesMakeWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, segs := newServiceWithTables(t, "a", "b", "c")
		reindex := func(seg *pb.Segment, d time.Duration) {
			for errors.Is(s.runBuild(t.Context(), s.reindexes, s.env.View.State().Tables[seg.TableId], seg, takes(d)), errBuildInterrupted) {
				time.Sleep(time.Millisecond)
			}
		}
		for _, seg := range segs[:2] {
			s.env.WG.Go(func() { reindex(seg, 24*time.Hour) })
			time.Sleep(time.Second)
		}
		for _, c := range []struct{ work, maxWait time.Duration }{{time.Second, maxBackgroundTime}, {10 * time.Minute, 2 * maxBuildTime}} {
			start := time.Now()
			if reindex(segs[2], c.work); time.Since(start) > c.work+c.maxWait {
				t.Errorf("a build of %v has taken %v", c.work, time.Since(start))
			}
		}
	})
}

func TestSealThatPausesOthersDefersIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, segs := newServiceWithTables(t, "heavy", "other")
		seg, table := segs[0], s.env.View.State().Tables[instancetest.TableID]
		live := instancetest.Consuming(t, s.env, s.segments, seg.Name, 0)
		instancetest.Append(t, live, 1, 2, 3)
		h := s.segments.Get(seg.Name)
		s.segments.Memory.Limit.Store(800)
		h.AccountTo("heavy", 1000)
		h.Seal(live.Snapshot(), "")
		if err := <-queueSeal(s, seg, takes(time.Hour)); err != nil {
			t.Fatalf("without other owners: %v", err)
		}
		synctest.Wait()
		s.segments.NewHandle(table, segs[1], segstore.StateConsuming).AccountTo("other", 300)
		errUnfinished := errors.New("no file yet")
		slow := func(ctx context.Context, _ build.StarTreeCompiler) error {
			return cmp.Or(takes(time.Hour)(ctx, nil), errUnfinished)
		}
		for i, want := range []error{errBuildInterrupted, errBuildInterrupted, errUnfinished} {
			synctest.Wait()
			if err := <-queueSeal(s, seg, slow); !errors.Is(err, want) {
				t.Fatalf("attempt %d: got %v, want %v", i, err, want)
			}
		}
		var parts []uint32
		for i, step := range []func(context.Context, *clusterview.Table, *pb.Segment, *segstore.Handle) error{s.build, s.reindex} {
			if err := step(t.Context(), table, seg, h); err != nil {
				t.Fatal(err)
			}
			if got := h.Info().Summary; got.Rows != 3 || s.layouts.isOutdated(table, got) != (i == 0) {
				t.Errorf("step %d: got %+v, and the table has the layout %s", i, got, table.Def.Layout())
			}
			file, _ := h.Acquire()
			parts = append(parts, optionalParts(file.(*immutable.Segment)))
			file.Release()
		}
		if parts[0] == parts[1] {
			t.Error("a replica that has built the indexes would report a conflict")
		}
	})
}
