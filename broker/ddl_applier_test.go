package broker

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// noQuorum simulates controllers without a quorum: every call blocks until its context ends, as
// api.Client does while it retries.
type noQuorum struct{ api.Controller }

func (noQuorum) ApplyDDL(ctx context.Context, _ *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	<-ctx.Done()
	return nil, api.ErrUnavailable
}

func (noQuorum) Propose(ctx context.Context, _ *pb.Command) (*pb.ApplyResponse, error) {
	<-ctx.Done()
	return nil, api.ErrUnavailable
}

func TestDefinerDoesNotWaitForStatementTimeout(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		d := &ddlApplier{src: &source{b: &Broker{cfg: Config{Controller: noQuorum{}}, view: clusterview.New("broker", slog.Default())}}}
		if _, err := d.ApplyDDL(ctx, &pb.ApplyDDLRequest{}); !errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("Define returned %v; the statement's context has the error %v", err, ctx.Err())
		}
		if _, err := d.AllocateSequence(ctx, 1, 1); !errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("AllocateSequence returned %v; the statement's context has the error %v", err, ctx.Err())
		}
	})
}

func TestUnansweredDDLHasUnknownOutcome(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		d := &ddlApplier{src: &source{b: &Broker{cfg: Config{Controller: noQuorum{}}, view: clusterview.New("broker", slog.Default())}}}
		for check, want := range map[bool]string{false: sqlerr.TransactionUnknown, true: sqlerr.CannotConnectNow} {
			_, err := d.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Check: check})
			if got := sqlerr.Code(txn.DDLError(err, sqlerr.DuplicateTable)); got != want {
				t.Errorf("Check = %v: got SQLSTATE %s, want %s", check, got, want)
			}
		}
	})
}
