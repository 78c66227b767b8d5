package catalog

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// settingValue returns the session's value of a setting, or the default without a session.
func settingValue(ctx *fn.Context, s Setting) (value, source string) {
	value, source = s.Default, "default"
	if ctx.Session == nil {
		return value, source
	}
	if v, ok := ctx.Session.Setting(s.Name); ok && v != s.Default {
		return v, "session"
	}
	return value, source
}

func pgSettingsRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "name", "setting", "unit", "short_desc", "context", "vartype", "source", "enumvals", "boot_val", "reset_val", "min_val", "max_val")
	for _, s := range sortedSettings(c) {
		value, source := settingValue(ctx, s)
		def := s.BaseValue(s.Default)
		r.Add(s.Name, s.BaseValue(value), optional(s.Unit), s.Description, s.Context, s.Type, source, enumOf(s), def, def, optional(s.Min), optional(s.Max))
	}
	return r.Done(map[string]any{"category": "Alluvium", "pending_restart": false}), nil
}

func sortedSettings(c *Catalog) []Setting {
	out := slices.Clone(c.src.Settings())
	slices.SortFunc(out, func(a, b Setting) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func enumOf(s Setting) any {
	if len(s.Enum) == 0 {
		return nil
	}
	return s.Enum
}
