package scatter

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/plan"
)

// dialingConn calls its function for each new stream, which is not usable.
type dialingConn struct {
	grpc.ClientConnInterface
	dial func()
}

func (c dialingConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	c.dial()
	return nil, nil
}

func TestLargeRequestsReserveMemory(t *testing.T) {
	pool := resource.NewPool(8 << 20)
	r := &remote{memory: pool.OpenFor(context.Background(), "u", 1<<20, func(error) {})}
	defer r.memory.Close()
	encode := func(bytes int) error {
		constant := &plan.Const{Value: column.TextValue(strings.Repeat("x", bytes))}
		_, err := r.request(t.Context(), "q", &plan.Fragment{Leaf: &plan.Leaf{Table: &schema.Table{}, Output: []plan.Expr{constant}}})
		return err
	}
	if err := encode(2 << 20); err != nil || pool.Used() != 0 {
		t.Fatalf("constant that fits in the pool: got %v, and %d bytes remain reserved", err, pool.Used())
	}
	if err := encode(4 << 20); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Fatalf("large constant: got %v", err)
	}
	connected := false
	r.conn = dialingConn{dial: func() { connected = true }}
	req := &pb.QueryRequest{BuildSides: [][]byte{make([]byte, 9<<20)}}
	if _, err := r.receive(t.Context(), req, nil, nil); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Fatalf("large build side: got %v", err)
	}
	if !connected {
		t.Error("the request took its turn before it had a connection")
	}
}

func TestBlockedStreamYieldsItsWindow(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		pool := resource.NewPool(api.StreamWindowBytes / 2)
		ctx, evict := context.WithCancelCause(t.Context())
		r := &remote{memory: pool.OpenFor(ctx, "idle", 0, evict)}
		defer r.memory.Close()
		raw, err := batchcodec.Encode(&column.Batch{N: 1})
		if err != nil {
			t.Fatal(err)
		}
		go r.emitChunk(ctx, &pb.QueryChunk{Batch: raw}, api.StreamWindowBytes, func(*column.Batch) error {
			<-ctx.Done()
			return nil
		})
		if time.Sleep(time.Second); pool.Used() != api.StreamWindowBytes || ctx.Err() != nil {
			t.Fatalf("the stream holds %d bytes, and its statement has the error %v", pool.Used(), context.Cause(ctx))
		}
		if err := pool.OpenFor(context.Background(), "other", 0, nil).Reserve(pool.Size()); err != nil || sqlerr.Code(context.Cause(ctx)) != sqlerr.OutOfMemory {
			t.Errorf("another user got the error %v, and the blocked statement got %v", err, context.Cause(ctx))
		}
	})
}
