package session

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// viewOptions reads WITH (…) of CREATE VIEW. Who writes one of them counts on it to hide something, so none is passed over.
func viewOptions(def *catalog.Definition, list []*pg.Node) error {
	options := map[string]*bool{"security_barrier": &def.Barrier, "security_invoker": &def.Invoker}
	for _, n := range list {
		d := n.GetDefElem()
		on, isBool := parseBool(ddl.OptionText(d.Arg))
		switch {
		case d.Defname == "check_option":
			return sqlerr.Unsupported("WITH CHECK OPTION")
		case options[d.Defname] == nil:
			return sqlerr.New(sqlerr.InvalidParameter, "unrecognized parameter %q", d.Defname)
		case !isBool:
			return sqlerr.New(sqlerr.InvalidParameter, "invalid value for boolean option %q: %s", d.Defname, ddl.OptionText(d.Arg))
		}
		*options[d.Defname] = on
	}
	return nil
}
