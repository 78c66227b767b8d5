package controller

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/alluviumdb/alluvium/api"
)

func TestLargeCommandsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handle := admitCommands(semaphore.NewWeighted(admittedBytes),
			func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
				return nil, decode(nil)
			})
		largest := make([]byte, api.MaxCommandBytes)
		send := func(size int, reading func()) error {
			md, _ := metadata.FromOutgoingContext(api.AnnounceCommand(t.Context(), largest[:size]))
			_, err := handle(nil, metadata.NewIncomingContext(t.Context(), md), func(any) error { reading(); return nil }, nil)
			return api.FromStatus(err)
		}
		applied := make(chan struct{})
		go send(len(largest), func() { <-applied })
		synctest.Wait()
		if err := send(len(largest), func() { t.Error("read a second large command") }); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("got %v, want an error after which the client retries", err)
		}
		if err := errors.Join(send(100, func() {}), send(len(largest)/8, func() {})); err != nil {
			t.Errorf("smaller commands: %v", err)
		}
		close(applied)
		if err := send(len(largest), func() {}); err != nil {
			t.Errorf("after the first command: %v", err)
		}
	})
}
