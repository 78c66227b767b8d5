package catalog

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// SettingsOf returns the session defaults that are stored for a role, or for all roles if role is "".
func (c *Catalog) SettingsOf(role string) (out map[string]string) {
	list := c.snapshot().settings
	if len(list) == 0 {
		return nil
	}
	out = map[string]string{}
	for _, key := range []string{role + "@", role + "@" + c.src.Database()} {
		if o := list[key]; o != nil {
			maps.Copy(out, o.Settings)
		}
	}
	return out
}

func roleSettingRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "setdatabase", "setrole", "setconfig")
	for _, key := range slices.Sorted(maps.Keys(s.settings)) {
		o, database := s.settings[key], 0
		if o.Database != "" {
			database = oidDatabase
		}
		role, _ := c.LookupRole(o.Role)
		var list []string
		for _, name := range slices.Sorted(maps.Keys(o.Settings)) {
			list = append(list, name+"="+o.Settings[name])
		}
		r.Add(database, role, list)
	}
	return r.Done(nil)
}
