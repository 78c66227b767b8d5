package state

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// disableTable disables or enables a table. It is idempotent and does not change whether ingestion
// is paused.
func (t *tx) disableTable(c *pb.DisableTable) (proto.Message, error) {
	tab := t.Table(c.TableId)
	if tab == nil {
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	}
	locked := tab.Disabled.GetCode() == clusterstate.TableLocked
	switch {
	case c.Key != "":
		t.lockTable(tab, c)
		return nil, nil
	case locked && !c.Disabled:
		return nil, apierr.Conflict("%s; it is unlocked automatically when the key is available", clusterstate.Locked(tab.Name, tab.Disabled))
	case !locked && c.Disabled == (tab.Disabled != nil):
		return nil, nil
	}
	tab = clone(tab)
	tab.Disabled = nil
	if c.Disabled {
		tab.Disabled = &pb.TablePause{Reason: c.Reason, User: t.cmd.User, TimeMicros: t.cmd.TimeMicros, Code: clusterstate.TableDisabled}
	}
	t.setTable(tab)
	return nil, nil
}

// lockTable disables a table while its encryption key is unavailable, or enables it again. It does
// not override an operator's decision to disable the table.
func (t *tx) lockTable(tab *pb.Table, c *pb.DisableTable) {
	was := tab.Disabled
	if was != nil && was.Code != clusterstate.TableLocked || was == nil && !c.Disabled {
		return
	}
	tab = clone(tab)
	tab.Disabled = nil
	if c.Disabled {
		tab.Disabled = &pb.TablePause{
			Reason:     c.Reason,
			TimeMicros: cmp.Or(was.GetTimeMicros(), t.cmd.TimeMicros),
			Code:       clusterstate.TableLocked,
			Key:        c.Key,
			KeyState:   c.KeyState,
		}
	}
	t.setTable(tab)
}
