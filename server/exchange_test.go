package server

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/exchange"
)

// A stream that breaks while its receiver applies backpressure must not look complete to that receiver.
func TestBlockedExchangeReportsBrokenStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hub exchange.Hub
		stage, err := hub.Open(t.Context(), "stage", exchange.Config{Senders: []int{1}})
		if err != nil {
			t.Fatal(err)
		}
		defer stage.Close()
		stream, breakStream := context.WithCancel(t.Context())
		defer breakStream()
		in, err := hub.Inlet(stream, "stage", 0, "server a")
		if err != nil {
			t.Fatal(err)
		}
		chunk := &pb.ExchangeChunk{}
		long := column.NewConst(column.Value{Type: schema.Bytea, B: make([]byte, 1<<20)}, 1)
		if chunk.Batch, err = batchcodec.Encode(&column.Batch{N: 1, Cols: []*column.Vector{long}}); err != nil {
			t.Fatal(err)
		}
		go stage.Ports[0].Next() // backpressure starts with the first read
		synctest.Wait()
		go deliverChunks(in, chunk, func() (*pb.ExchangeChunk, error) { return chunk, nil })
		synctest.Wait()
		breakStream()
		synctest.Wait()
		if _, err := stage.Ports[0].Next(); sqlerr.Code(err) != sqlerr.ConnectionFailure {
			t.Errorf("got %v, want a connection failure", err)
		}
	})
}
