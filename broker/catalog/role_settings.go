package catalog

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// SettingsOf returns a user's session defaults in increasing order of precedence.
func (c *Catalog) SettingsOf(user string) (out []map[string]string) {
	list := c.snapshot().settings
	if len(list) == 0 {
		return nil
	}
	for _, key := range []string{"@", "@" + c.src.Database(), user + "@", user + "@" + c.src.Database()} {
		if o := list[key]; o != nil {
			out = append(out, o.Settings)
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
