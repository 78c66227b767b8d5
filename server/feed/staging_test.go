package feed

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// slowServer is a server that takes two seconds to store a block.
type slowServer struct {
	pb.ServerClient
	stored []*pb.StageBlockRequest
}

func (s *slowServer) StageBlocks(ctx context.Context, r *pb.StageBlocksRequest, _ ...grpc.CallOption) (*pb.StageBlockResponse, error) {
	for _, b := range r.Blocks {
		if !retry.Sleep(ctx, 2*time.Second) {
			return nil, ctx.Err()
		}
		s.stored = append(s.stored, b)
	}
	return &pb.StageBlockResponse{}, nil
}

func TestRetryWaitsForSlowReplica(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		data := make([]byte, 2<<20)
		blocks := []*pb.StageBlockRequest{{Data: data}, {Data: data}}
		if err := sendBlocks(t.Context(), &slowServer{}, blocks, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the first attempt returned %v instead of a timeout", err)
		}
		var server slowServer
		if err := sendBlocks(t.Context(), &server, blocks, retryTimePerByte); err != nil || !slices.Equal(server.stored, blocks) {
			t.Errorf("the retry stored %d blocks and returned %v", len(server.stored), err)
		}
	})
}

// Consecutive commit failures must mark the feeder as impaired even if each attempt takes longer
// than failoverAfter, as a retry or a remote query can.
func TestSlowFailuresImpairFeeder(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var s feedStatus
		fail := func() (impaired bool) {
			begun := time.Now()
			time.Sleep(failoverAfter + time.Second)
			s.recordCommitFailure(begun, failoverAfter)
			return s.cannotCommit(failoverAfter)
		}
		if first, second := fail(), fail(); first || !second {
			t.Errorf("impaired after one failure: %t, after two: %t", first, second)
		}
		if time.Sleep(failoverAfter); fail() {
			t.Error("old failures still count")
		}
	})
}
