package sqltree

import (
	"slices"
	"strings"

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
			case *pg.FuncCall:
				if len(n.Args) > 0 && strings.EqualFold(strings.Join(NameParts(n.Funcname), "."), "lookup") {
					qualified := n.Args[0].GetAConst().GetSval().GetSval()
					names = append(names, qualified[strings.LastIndexByte(qualified, '.')+1:])
				}
			case *pg.CommonTableExpr:
				defined[n.Ctename] = true
			}
		})
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(n string) bool { return defined[n] }), nil
}
