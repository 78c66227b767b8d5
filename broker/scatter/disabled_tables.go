package scatter

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// checkEnabled rejects a table that is disabled, or locked because its encryption key is
// unavailable.
func (r *runner) checkEnabled(t *schema.Table) error {
	tab := r.pinned().Tables[t.ID]
	if tab == nil || tab.Disabled() == nil {
		return nil
	}
	err := sqlerr.New(sqlerr.ObjectNotInState, "%s", clusterstate.Paused(t.Name, tab.Disabled())).
		WithHint("An administrator can enable the table by sending PUT /tables/%s/state?state=enable to a controller.", t.Name)
	if tab.Disabled().Code == clusterstate.TableLocked {
		err = err.WithHint("No data is lost. The table becomes available automatically when its encryption key is accessible again. See system.keys.")
	}
	err.Err = sqlerr.ErrDisabled
	return err
}
