package commitlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// fakeController serves archived commit records and counts the requests. Each archive is keyed by
// the number of its first commit.
type fakeController struct {
	api.Controller
	archives map[uint64][]byte
	err      error
	fetches  int
	latency  time.Duration
}

func (c *fakeController) ReadCommits(_ context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	c.fetches++
	time.Sleep(c.latency)
	return &pb.CommitRecords{Data: c.archives[r.First]}, c.err
}

// newLog returns a log of 10 commits, of which 1-4 and 5-8 are archived. Every fifth is a rollback.
func newLog(t *testing.T) (Log, *fakeController) {
	controller := &fakeController{archives: map[uint64][]byte{}}
	var changes []*pb.Change
	var recent []*pb.Commit
	for n := uint64(1); n <= 10; n++ {
		c := &pb.Commit{
			Number: n, Index: n, TimeMicros: int64(n), Author: fmt.Sprint("user", n%3), Token: fmt.Sprint("file", n%7),
			Tables: []*pb.TableCommit{{TableId: 1, FirstSeq: n - 1, EndSeq: n}},
		}
		if n%5 == 0 {
			c.Tables[0].Rollback = 1
		}
		c.Hash = clusterstate.CommitHash(c)
		if recent = append(recent, c); len(recent) == 4 {
			run, data, err := clusterstate.PackCommits(recent)
			if err != nil {
				t.Fatal(err)
			}
			controller.archives[run.First], recent = data, nil
			changes = append(changes, &pb.Change{Entity: &pb.Change_CommitRun{CommitRun: run}})
		}
	}
	for _, c := range recent {
		changes = append(changes, &pb.Change{Entity: &pb.Change_Commit{Commit: c}})
	}
	return Log{State: clusterview.New("", slog.Default()).State().With(changes), Controller: controller, Cache: NewCache()}, controller
}

func TestRecordFetchesEachArchiveOnce(t *testing.T) {
	log, controller := newLog(t)
	for _, step := range []struct {
		number, want uint64
		fetches      int
	}{{0, 0, 0}, {11, 0, 0}, {9, 9, 0}, {4, 4, 1}, {1, 1, 1}, {5, 5, 2}, {2, 2, 2}} {
		c, err := log.Record(t.Context(), step.number)
		if err != nil || c.GetNumber() != step.want || controller.fetches != step.fetches {
			t.Errorf("%+v: got commit %d and error %v after %d fetches", step, c.GetNumber(), err, controller.fetches)
		}
	}
}

type userContext struct {
	context.Context
	memory *resource.Account
}

func (c userContext) Account() *resource.Account { return c.memory }

func TestUsersTakeTurnsToLoadArchives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, controller := newLog(t)
		controller.latency = time.Second
		log.Cache.SetCapacity(1) // keeps only the latest archive
		began := time.Now()
		read := func(user string, number uint64) {
			ctx := userContext{t.Context(), (*resource.Pool)(nil).OpenFor(context.Background(), user, 0, nil)}
			if c, err := log.Record(ctx, number); err != nil || c.Number != number {
				t.Errorf("got %v, %v, want commit %d", c, err, number)
			}
		}
		var readers sync.WaitGroup
		for _, number := range []uint64{1, 5, 5, 1, 1, 5, 5} {
			readers.Go(func() { read("busy", number) })
			synctest.Wait()
		}
		if controller.fetches != 1 {
			t.Errorf("%d archives are being loaded at once", controller.fetches)
		}
		if read("other", 5); time.Since(began) != 2*time.Second {
			t.Errorf("another user waited for %v", time.Since(began))
		}
		if readers.Wait(); controller.fetches != 4 {
			t.Errorf("%d fetches, want 4: a reader that has waited must use the cache", controller.fetches)
		}
	})
}

func TestSummariesMatchRecords(t *testing.T) {
	log, _ := newLog(t)
	var n uint64
	for c, err := range log.All(t.Context()) {
		if n++; err != nil || c.Number != n {
			t.Fatalf("got %v, %v, want commit %d", c, err, n)
		}
		got, err := log.Summary(t.Context(), n)
		if want := (Summary{Author: c.Author, Tables: []uint32{1}}); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("Summary(%d) = %v, %v, want %v", n, got, err, want)
		}
	}
	if n != 10 {
		t.Errorf("got %d commits, want 10", n)
	}
}

func TestSearchesCoverArchivedAndRecentCommits(t *testing.T) {
	log, _ := newLog(t)
	if got, ok := log.WithToken("file2"); !ok || !slices.Equal(got, []uint64{2, 9}) {
		t.Errorf("WithToken = %v, %v, want commits 2 and 9", got, ok)
	}
	if _, ok := log.WithToken("0:100-250"); ok {
		t.Error("WithToken accepted a stream's offset range, which archives do not index")
	}
	if got, err := log.Removals(t.Context()); err != nil || len(got) != 2 || got[0].Number != 5 || got[1].Number != 10 {
		t.Errorf("Removals = %v, %v, want commits 5 and 10", got, err)
	}
}

func TestFailedFetchesAreNotCached(t *testing.T) {
	log, controller := newLog(t)
	controller.err = errors.New("unreachable")
	if _, err := log.Record(t.Context(), 1); sqlerr.Code(err) != sqlerr.IOError {
		t.Errorf("unreachable controller: got %v", err)
	}
	intact := controller.archives[1]
	controller.err, controller.archives[1] = nil, controller.archives[5]
	if _, err := log.Record(t.Context(), 1); sqlerr.Code(err) != sqlerr.DataCorrupted {
		t.Errorf("substituted archive: got %v", err)
	}
	controller.archives[1] = intact
	if c, err := log.Record(t.Context(), 1); err != nil || c.GetNumber() != 1 {
		t.Errorf("retry: got %v, %v", c, err)
	}
}
