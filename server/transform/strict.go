package transform

import (
	"maps"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// strictColumns returns the columns that determine which row a record replaces and what it does to
// that row. continueOnError does not apply to them, because dropping such a value changes the meaning
// of the record: a DELETE would become a PUT, or a period would never end.
func strictColumns(cfg *schema.TableConfig, s *schema.Schema) map[string]bool {
	strict := map[string]bool{}
	add := func(names ...string) {
		for _, name := range names {
			if name != "" {
				strict[name] = true
			}
		}
	}
	if cfg.Model().UniquePrimaryKey() {
		add(s.PrimaryKey...)
	}
	if u := cfg.Upsert; u != nil {
		add(u.Compare, u.Deleted)
		add(u.Comparisons...)
	}
	if d := cfg.Dedup; d != nil && d.TTL > 0 {
		add(d.Time)
	}
	if t := cfg.Temporal; t != nil {
		add(t.ValidFrom, t.ValidTo, schema.OpColumn)
		add(t.Key...)
	}
	return strict
}

// withInputs returns the column names in strict (see strictColumns), plus the names of all values
// that those columns are computed from, directly or indirectly.
func (c *compiler) withInputs(strict map[string]bool) map[string]bool {
	out := maps.Clone(strict)
	var addInputs func(name string)
	addInputs = func(name string) {
		r := c.byName[name]
		if r == nil {
			return
		}
		for _, id := range r.expr.Names {
			if !out[id.Name] {
				out[id.Name] = true
				addInputs(id.Name)
			}
		}
	}
	for name := range strict {
		addInputs(name)
	}
	return out
}
