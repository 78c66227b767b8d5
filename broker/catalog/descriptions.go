package catalog

import (
	"github.com/alluviumdb/alluvium/internal/reference"
)

// description returns the comment on a built-in function, or "" if the function is internal.
func (p *proc) description() string {
	if e := reference.Function(p.name); e != nil {
		return reference.PlainText(e.Description)
	}
	return ""
}

// addBuiltinDescriptions adds the pg_description rows for a built-in relation. The descriptions of
// all built-in functions are added only when d is pg_proc, so that a lookup of a few tables does
// not build them.
func addBuiltinDescriptions(r *rowset, d *relationDef) {
	for sub := range len(d.Cols) + 1 {
		if text := d.Description(sub); text != "" {
			r.Add(d.OID, oidPgClass, sub, text)
		}
	}
	if d.OID != oidPgProc {
		return
	}
	for _, p := range procs().sorted {
		if text := p.description(); text != "" {
			r.Add(p.oid, oidPgProc, 0, text)
		}
	}
}
