package session

import (
	"slices"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// LoggedSQL returns a statement as it may appear in the log: without its constants and comments,
// unless Config.LogConstants is set.
func (e *Engine) LoggedSQL(text string) string {
	if e.cfg.LogConstants {
		return syntax.Clip(text)
	}
	return syntax.ShapeOf(text)
}

// systemErrorClasses are the SQLSTATE classes whose messages describe the state of the cluster.
// Messages of other classes can quote the statement or the values of rows.
var systemErrorClasses = []string{"08", "25", "28", "40", "53", "57", "58", "XX"}

// loggedError returns the error of a statement as it may appear in the log.
func (e *Engine) loggedError(err error) string {
	if e.cfg.LogConstants || slices.Contains(systemErrorClasses, sqlerr.Code(err)[:2]) {
		return err.Error()
	}
	return "(omitted)"
}
