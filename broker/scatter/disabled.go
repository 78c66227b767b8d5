package scatter

import (
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// inService refuses a table that an administrator disabled, or whose key cannot be used.
func (r *runner) inService(t *schema.Table) error {
	tab := r.pinned().Tables[t.ID]
	if tab == nil || tab.Disabled() == nil {
		return nil
	}
	name, _, _ := strings.Cut(t.Name, "~") // the table with the rows of a view is called after it
	err := sqlerr.New(sqlerr.ObjectNotInState, "%s", api.Paused(name, tab.Disabled())).
		WithHint("An administrator can enable it: PUT /tables/%s/state?state=enable at a controller.", t.Name)
	if tab.Disabled().Code == api.TableLocked {
		err = err.WithHint("No row is lost: the table comes back by itself when the key can be used again. See system.keys.")
	}
	err.Err = sqlerr.ErrDisabled
	return err
}
