package catalog

import "github.com/alluviumdb/alluvium/internal/reference"

// description returns the built-in comment on a system table, or on its column sub (from 1). It
// returns "" for the relations of other schemas.
func (d *relDef) description(sub int) string {
	if d.schema != "system" || sub < 0 || sub > len(d.cols) {
		return ""
	}
	e := reference.SystemTable(d.name)
	switch {
	case e == nil:
		return ""
	case sub == 0:
		return reference.PlainText(e.Description)
	}
	return reference.PlainText(e.Column(d.cols[sub-1].Name))
}

// description returns the comment on a built-in function, or "" if the function is internal.
func (p *proc) description() string {
	if e := reference.Function(p.name); e != nil {
		return reference.PlainText(e.Description)
	}
	return ""
}

// addBuiltinDescriptions adds the rows of pg_description for a built-in relation. The rows of the
// built-in functions go with pg_proc, so that a lookup of a few tables does not build them.
func addBuiltinDescriptions(r *rowset, d *relDef) {
	for sub := range len(d.cols) + 1 {
		if text := d.description(sub); text != "" {
			r.add(d.oid, oidPgClass, sub, text)
		}
	}
	if d.oid != oidPgProc {
		return
	}
	for _, p := range procs().sorted {
		if text := p.description(); text != "" {
			r.add(p.oid, oidPgProc, 0, text)
		}
	}
}
