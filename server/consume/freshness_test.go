package consume

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
)

type unreachableController struct{ api.Controller }

func (unreachableController) Watch(context.Context, *pb.WatchRequest, func(*pb.WatchEvent) error) error {
	return api.ErrUnavailable
}

func TestExpectsWritesWhileWatchMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := clusterview.New("a", slog.New(slog.DiscardHandler))
		go view.Run(t.Context(), unreachableController{})
		s := &Service{env: &instance.Env{Config: instance.Config{View: view}}}
		time.Sleep(100 * time.Millisecond)
		if !s.ExpectsWrites(1, 10) {
			t.Error("a query gives up while the watch reconnects")
		}
		time.Sleep(2 * time.Second)
		if s.ExpectsWrites(1, 10) {
			t.Error("a query keeps waiting without a controller")
		}
	})
}
