package sqlbind

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// windowDef is a window definition, including the clauses inherited from a named window.
type windowDef struct {
	Partition, Order []*pg.Node
	Frame            *pg.WindowDef
	Used             bool // a window function refers to the window
}

// windowDefs holds the named windows of one SELECT.
type windowDefs map[string]*windowDef

// frameNonDefault is the bit of WindowDef.FrameOptions that marks an explicit frame clause.
const frameNonDefault = 0x00001

// Define resolves the WINDOW clause. A window may refer to those before it.
func (ws windowDefs) Define(clause []*pg.Node) error {
	for _, n := range clause {
		d := n.GetWindowDef()
		if ws[d.Name] != nil {
			return sqlerr.New(sql.WindowingError, "window %q is already defined", d.Name).At(int(d.Location))
		}
		def, err := ws.inherit(d)
		if err != nil {
			return err
		}
		ws[d.Name] = def
	}
	return nil
}

func (ws windowDefs) lookup(name string, loc int) (*windowDef, error) {
	if def := ws[name]; def != nil {
		return def, nil
	}
	return nil, sqlerr.New(sqlerr.UndefinedObject, "window %q does not exist", name).At(loc)
}

// inherit merges a window definition with the named window that it references.
func (ws windowDefs) inherit(d *pg.WindowDef) (*windowDef, error) {
	def := &windowDef{Partition: d.PartitionClause, Order: d.OrderClause, Frame: d}
	if d.Refname == "" {
		return def, nil
	}
	loc := int(d.Location)
	base, err := ws.lookup(d.Refname, loc)
	switch {
	case err != nil:
		return nil, err
	case len(d.PartitionClause) > 0:
		return nil, sqlerr.New(sql.WindowingError, "cannot override PARTITION BY clause of window %q", d.Refname).At(loc)
	case len(d.OrderClause) > 0 && len(base.Order) > 0:
		return nil, sqlerr.New(sql.WindowingError, "cannot override ORDER BY clause of window %q", d.Refname).At(loc)
	case base.Frame.FrameOptions&frameNonDefault != 0:
		e := sqlerr.New(sql.WindowingError, "cannot copy window %q because it has a frame clause", d.Refname).At(loc)
		if len(d.OrderClause) == 0 && d.FrameOptions&frameNonDefault == 0 {
			return nil, e.WithHint("Omit the parentheses in this OVER clause.")
		}
		return nil, e
	}
	def.Partition = base.Partition
	if len(def.Order) == 0 {
		def.Order = base.Order
	}
	return def, nil
}

// Over returns the window of OVER name or OVER (…).
func (ws windowDefs) Over(d *pg.WindowDef) (*windowDef, error) {
	if d.Name != "" {
		return ws.lookup(d.Name, int(d.Location))
	}
	return ws.inherit(d)
}
