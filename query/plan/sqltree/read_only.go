package sqltree

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// sideEffectFunctions lists, by CalledName, the functions with effects outside their session.
var sideEffectFunctions = []string{
	"nextval", "setval", "pgnotify", "pgcancelbackend", "pgterminatebackend",
	"pgadvisorylock", "pgadvisorylockshared", "pgadvisoryxactlock", "pgadvisoryxactlockshared",
	"pgtryadvisorylock", "pgtryadvisorylockshared", "pgtryadvisoryxactlock", "pgtryadvisoryxactlockshared",
}

// CalledName returns the name of the called function, normalized by Pinot's naming rules. Any query
// text can switch to Pinot's dialect, so checks on function names must cover Pinot's spellings too.
func CalledName(f *pg.FuncCall) string {
	return fn.PinotName(f.Funcname[len(f.Funcname)-1].GetString_().GetSval())
}

// ReadsOnly reports whether statements change nothing outside their session, so that they can be
// retried after a lost response. It is true for text that does not parse.
func ReadsOnly(text string) bool {
	statements, err := sql.Parse(text, true)
	return err != nil || StatementsReadOnly(statements)
}

// StatementsReadOnly is like ReadsOnly, but takes parsed statements.
func StatementsReadOnly(statements []sql.Statement) bool {
	reads := true
	for _, s := range statements {
		switch s.Node.Node.(type) {
		case *pg.Node_SelectStmt, *pg.Node_ExplainStmt, *pg.Node_VariableShowStmt, *pg.Node_VariableSetStmt:
		default:
			return false
		}
		Walk(s.Node.ProtoReflect(), func(m protoreflect.Message) {
			switch n := m.Interface().(type) {
			case *pg.InsertStmt, *pg.UpdateStmt, *pg.DeleteStmt, *pg.MergeStmt, *pg.IntoClause:
				reads = false
			case *pg.FuncCall:
				reads = reads && !slices.Contains(sideEffectFunctions, CalledName(n))
			}
		})
	}
	return reads
}

// HasSideEffect reports whether a function changes session state or other state. It is also true
// for currval and lastval, although they only read: they use the caller's privileges at run time,
// and a column default could write their result to a table.
func HasSideEffect(f *fn.Func) bool {
	if f.Volatility != fn.Volatile && !f.NeedsSession {
		return false
	}
	return f.Name == "set_config" || f.Name == "currval" || f.Name == "lastval" || slices.Contains(sideEffectFunctions, fn.PinotName(f.Name))
}

// ReadsWithPrivileges reports whether a function returns stored text if the session's privileges allow that at
// run time.
func ReadsWithPrivileges(f *fn.Func) bool {
	return f.Name == "_commit_author" || f.Name == "_commit_message"
}
