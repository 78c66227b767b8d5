package streams

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
)

// uncounted is a stream that cannot count records, like Kinesis.
type uncounted struct{ backlogInPartitionOne }

func (uncounted) Distance(_, _ ingest.Offset) int64 { return -1 }

func TestPurgeGoal(t *testing.T) {
	const job, unknown = 7, -1
	f := func(name string, src ingest.Source, state, offset string, lag int64, heard time.Duration, want bool) {
		t.Helper()
		s := &Stream{}
		p := &Progress{Partition: 1, stream: s}
		p.report.State, p.report.LagRecords, p.report.LagMillis = state, lag, lag
		s.tracked = append(s.tracked, p)
		s.setPurgeGoals(t.Context(), src, job)
		p.recordStart(ingest.Offset(offset)) // a goal can precede the recovery of the journal
		p.asOf = time.Now().Add(heard)
		if got := p.describe(nil).ReadForPurge == job; got != want {
			t.Errorf("%s: the reader has reached the end: %t", name, got)
		}
	}
	kafka := backlogInPartitionOne{} // its end is 5
	f("idle at the end", kafka, ConsumerConsuming, "5", unknown, time.Minute, true)
	f("behind later records", kafka, ConsumerCatchingUp, "6", 3, time.Minute, true)
	f("empty first fetch", kafka, ConsumerConsuming, "0", unknown, time.Minute, false)
	f("earlier end", kafka, ConsumerConsuming, "4", 0, time.Minute, false)
	f("truncated", kafka, ConsumerStoppedGap, "9", 0, time.Minute, false)
	f("uncounted, at the end", uncounted{}, ConsumerConsuming, "0", 0, time.Minute, true)
	f("uncounted, earlier end", uncounted{}, ConsumerConsuming, "9", 0, -time.Second, false)
	f("uncounted, empty first fetch", uncounted{}, ConsumerConsuming, "9", unknown, time.Minute, false)
}

// unlistable is like a stream of several topics, one of which has been deleted.
type unlistable struct{ backlogInPartitionOne }

func (unlistable) Partitions(context.Context) ([]ingest.Partition, error) {
	return nil, errors.New("unknown topic")
}

func TestPurgeGoalNeedsNoListing(t *testing.T) {
	const job = 7
	connect := func(context.Context, *schema.Table, ingest.RetryFunc) (ingest.Source, error) {
		return unlistable{}, nil
	}
	s := NewTable(t.Context(), nil, &schema.Table{Config: &schema.TableConfig{}}, Config{}).NewStream("stream", connect)
	p := &Progress{Partition: 1, stream: s}
	s.tracked = append(s.tracked, p)
	s.SetPurge(job)
	if err := s.poll(nil); err == nil || p.goal.job != job {
		t.Errorf("got the error %v and the goal %+v; want both", err, p.goal)
	}
}

// withoutPartitions is a stream that can be listed.
type withoutPartitions struct{ backlogInPartitionOne }

func (withoutPartitions) Partitions(context.Context) ([]ingest.Partition, error) { return nil, nil }

// The end of a shard is not the end of the stream if the shard has children that the controller does not know.
func TestPurgeGoalFollowsRegistration(t *testing.T) {
	connect := func(context.Context, *schema.Table, ingest.RetryFunc) (ingest.Source, error) {
		return withoutPartitions{}, nil
	}
	env := &instance.Env{Config: instance.Config{View: clusterview.New("server", slog.Default())}}
	s := NewTable(t.Context(), env, &schema.Table{Config: &schema.TableConfig{}}, Config{}).NewStream("stream", connect)
	p := &Progress{Partition: 1, stream: s}
	s.tracked = append(s.tracked, p)
	s.SetPurge(7)
	if err := s.poll(func(Listing) error { return errors.New("no controller") }); err == nil || p.goal.job != 0 {
		t.Errorf("got the error %v and the goal %+v; want only the error", err, p.goal)
	}
}
