package api

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestLimitOnRetryIsNotDefinite(t *testing.T) {
	c, err := Dial([]string{"unused"}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f := func(want error, responses ...error) {
		t.Helper()
		attempts := 0
		_, got := call(t.Context(), c, func(context.Context, pb.ControllerClient) (*pb.ApplyResponse, error) {
			attempts++
			return nil, ToStatus(responses[attempts-1])
		})
		if !errors.Is(got, want) {
			t.Errorf("after %v: got %v, want %v", responses, got, want)
		}
	}
	limit := Errorf(http.StatusInsufficientStorage, "limit")
	f(limit, limit)
	f(ErrUnavailable, ErrUnavailable, limit)
	f(ErrConflict, ErrUnavailable, ErrConflict)
}

// hang returns gRPC's error for a call whose deadline has passed.
func hang(ctx context.Context) error {
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func TestOnlyLongTimeoutFailsOver(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		for timeout, want := range map[time.Duration]uint32{5 * time.Millisecond: 0, 250 * time.Millisecond: 1} {
			c := &Client{conns: make([]*grpc.ClientConn, 3)}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			_, err := call(ctx, c, func(ctx context.Context, _ pb.ControllerClient) (*pb.ApplyResponse, error) { return nil, hang(ctx) })
			cancel()
			if got := c.current.Load(); !errors.Is(err, ErrUnavailable) || got != want {
				t.Errorf("a timeout of %v caused %d failovers and the error %v, want %d failovers", timeout, got, err, want)
			}
		}
	})
}

// A controller can report that an attempt's deadline has passed before the client's own timer fires.
func TestAttemptThatTimesOutAtControllerIsRetried(t *testing.T) {
	c := &Client{conns: make([]*grpc.ClientConn, 3)}
	attempts := 0
	_, err := call(t.Context(), c, func(context.Context, pb.ControllerClient) (*pb.ApplyResponse, error) {
		if attempts++; attempts == 1 {
			return nil, status.FromContextError(context.DeadlineExceeded).Err()
		}
		return &pb.ApplyResponse{}, nil
	})
	if err != nil {
		t.Errorf("the call failed although it had time for another attempt: %v", err)
	}
}
