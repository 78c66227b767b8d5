package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/ingest"
)

func TestLeaderChangeWithAndWithoutTruncation(t *testing.T) {
	for _, truncated := range []bool{false, true} {
		fx := newFixture(t, 1, nil)
		fx.produce(0, 10)
		running := fx.reader(0)
		var at ingest.Position
		for at.Offset != encodeOffset(10) {
			b, err := running.Fetch(fx.ctx)
			if err != nil {
				t.Fatal(err)
			}
			at = ingest.Position{Offset: b.Next, Mark: b.Mark}
		}
		if truncated {
			fx.endFirstEpochAt(5)
		}
		fx.cluster.ShufflePartitionLeaders()
		fx.produce(10, 2)
		reopened, err := fx.src.Open(fx.ctx, 0, at)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { reopened.Close() })
		for _, r := range []ingest.Reader{running, reopened} {
			if !truncated {
				if _, next := fx.read(r, 2); next != 12 {
					t.Errorf("after a clean election, the reader is at %d, want 12", next)
				}
				continue
			}
			for range 2 { // the error must last
				var out *ingest.OutOfRangeError
				if _, err := r.Fetch(fx.ctx); !errors.As(err, &out) || out.Rewritten != encodeOffset(5) {
					t.Fatalf("got %v, want an error for the truncation at offset 5", err)
				}
			}
		}
	}
}

func TestTruncationAfterHalfABatch(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 10)
	var half *ingest.RawBatch
	for r := fx.reader(0); half == nil; {
		b, err := r.Fetch(fx.ctx)
		if err != nil {
			t.Fatal(err)
		}
		if len(b.Records) > 1 {
			half, _ = b.SplitAt(len(b.Records) - 1)
		}
	}
	fx.endFirstEpochAt(0)
	fx.cluster.ShufflePartitionLeaders()
	fx.produce(10, 2)
	// The fake broker keeps the records of the first epoch, so the reader skips to those of the second.
	reopened, err := fx.src.Open(fx.ctx, 0, ingest.Position{Offset: encodeOffset(10), Mark: half.Mark})
	if err != nil {
		t.Fatal(err)
	}
	defer reopened.Close()
	var out *ingest.OutOfRangeError
	if _, err := reopened.Fetch(fx.ctx); !errors.As(err, &out) {
		t.Fatalf("got %v, want an error for the truncation", err)
	}
}

// endFirstEpochAt makes the broker answer as if an unclean election had truncated partition 0.
func (fx *fixture) endFirstEpochAt(offset int64) {
	fx.cluster.ControlKey(kmsg.OffsetForLeaderEpoch.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fx.cluster.KeepControl()
		response := request.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		response.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{
			{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: offset}}},
		}
		return response, nil, true
	})
}

// A former leader returns with its own log, which lacks the epoch of the consumed records.
func TestLogWithoutTheConsumedEpoch(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 10)
	fx.endFirstEpochAt(10)
	r, err := fx.src.Open(fx.ctx, 0, ingest.Position{Offset: encodeOffset(8), Mark: mark{offset: 7, epoch: 1}.String()})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var out *ingest.OutOfRangeError
	if _, err := r.Fetch(fx.ctx); !errors.As(err, &out) || out.Rewritten != encodeOffset(7) {
		t.Errorf("got %v, want an error for a truncation at offset 7 or earlier", err)
	}
}
