package sqltree

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/query/sql"
)

// TableNames returns the sorted, case-folded names of the tables that statements reference,
// excluding CTEs.
func TableNames(text string) ([]string, error) {
	statements, err := sql.Parse(text, true)
	if err != nil {
		return nil, err
	}
	var names []string
	defined := map[string]bool{}
	for _, s := range statements {
		Walk(s.Node.ProtoReflect(), func(m protoreflect.Message) {
			switch n := m.Interface().(type) {
			case *pg.RangeVar:
				names = append(names, n.Relname)
			case *pg.CommonTableExpr:
				defined[n.Ctename] = true
			}
		})
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(n string) bool { return defined[n] }), nil
}
