package scatter

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestDisabledTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a")
		g.place("s1", "a")
		f := func(disabled *pb.TablePause) error {
			t.Helper()
			tab := &pb.Table{Id: 1, Name: "t", Disabled: disabled}
			g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: []*pb.Change{{Entity: &pb.Change_Table{Table: tab}}}}
			synctest.Wait()
			_, _, err := g.run(t.Context(), leaf.Options{})
			return err
		}
		err := f(&pb.TablePause{User: "ann", Reason: "wrong rows", Code: clusterstate.TableDisabled})
		if !errors.Is(err, sqlerr.ErrDisabled) || sqlerr.Code(err) != sqlerr.ObjectNotInState || !strings.Contains(err.Error(), "by ann: wrong rows") {
			t.Errorf("disabled table: got error %v", err)
		}
		if err := f(nil); err != nil {
			t.Errorf("enabled table: %v", err)
		}
	})
}
