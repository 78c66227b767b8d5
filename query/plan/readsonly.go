package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// changing are functions that change more than their session, by their calledName.
var changing = []string{
	"nextval", "setval", "pgnotify", "pgcancelbackend", "pgterminatebackend",
	"pgadvisorylock", "pgadvisorylockshared", "pgadvisoryxactlock", "pgadvisoryxactlockshared",
	"pgtryadvisorylock", "pgtryadvisorylockshared", "pgtryadvisoryxactlock", "pgtryadvisoryxactlockshared",
}

// calledName is the name of a function as Pinot's dialect reads it, to which any text can switch.
func calledName(f *pg.FuncCall) string {
	return fn.PinotName(f.Funcname[len(f.Funcname)-1].GetString_().GetSval())
}

// ReadsOnly tells whether statements change nothing but their own session, so that they
// may be run again when their answer was lost. A text that is no SQL changes nothing.
func ReadsOnly(text string) bool {
	statements, err := sql.Parse(text, true)
	return err != nil || StatementsReadOnly(statements)
}

// StatementsReadOnly is ReadsOnly for parsed statements.
func StatementsReadOnly(statements []sql.Statement) bool {
	reads := true
	for _, s := range statements {
		switch s.Node.Node.(type) {
		case *pg.Node_SelectStmt, *pg.Node_ExplainStmt, *pg.Node_VariableShowStmt, *pg.Node_VariableSetStmt:
		default:
			return false
		}
		walkSyntax(s.Node.ProtoReflect(), func(m protoreflect.Message) {
			switch n := m.Interface().(type) {
			case *pg.InsertStmt, *pg.UpdateStmt, *pg.DeleteStmt, *pg.MergeStmt, *pg.IntoClause:
				reads = false
			case *pg.FuncCall:
				reads = reads && !slices.Contains(changing, calledName(n))
			}
		})
	}
	return reads
}
