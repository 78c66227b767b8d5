package plan

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Guard enforces access control during binding. The binder consults it for each relation and each
// user-defined function.
type Guard interface {
	// Relation returns the restrictions on a relation, nil if there are none, or an error if access
	// is denied.
	Relation(r *Relation, use Use) (*Restriction, error)
	// Function returns an error if the statement may not call the user-defined function f. within
	// holds the OIDs of the views and functions that enclose the call; see Use.Within.
	Function(f *Function, within []uint32) error
	// SideEffect returns an error if a built-in function must not be called. The binder asks about the functions
	// that have a side effect or read with the session's privileges.
	SideEffect(call *Call, within []uint32) error
	// MayRead reports whether the current user has SELECT on all tables with the given OIDs. If another user
	// wrote the statement, that user needs the privilege too.
	MayRead(tables []uint32) bool
	// AuthorsMayRead reports whether each other user who wrote the SQL around a reference to the view v either
	// owns v or has SELECT on all of its tables.
	AuthorsMayRead(v *View, tables, within []uint32) bool
	// Barrier reports whether the security barrier of view v must be enforced for the
	// current user. It returns an error if the statement would leak the rows that the view filters
	// out, as the statistics of EXPLAIN ANALYZE would.
	Barrier(v *View) (bool, error)
	// Checked returns, by OID, a fingerprint of the access rules that Relation has applied so far, and the
	// catalog version from before the first check. It fails if a view or function that the guard has seen
	// has been dropped since, because the checks within it may have lacked its owner.
	Checked() (access map[uint32]string, version uint64, _ error)
}

// Use describes a reference to a relation.
type Use struct {
	// Name is the relation's name in the parse tree.
	Name *pg.RangeVar
	// View is the OID of the view that contains the reference, or 0.
	View uint32
	// Within holds the OIDs of the views and functions that enclose the reference, outermost first.
	// For a policy or mask, it begins with the table. The slice must not be retained.
	Within []uint32
}

// UncheckedCall is a call that a Guard would have checked.
type UncheckedCall struct {
	Call     *Call  // the argument of Guard.SideEffect, or nil
	Function uint32 // if Call is nil, the OID of a user-defined function
	OffPath  bool   // see Function.OffPath
	Within   []uint32
}

// Restriction holds the column privileges, row policies and masks that apply to a relation.
type Restriction struct {
	// Replacement, if set, is the relation that the statement reads instead of the one that it
	// names.
	Replacement *Relation
	// Column reports whether the statement may reference the column with the given ID, which is 0
	// for pseudocolumns. A nil function allows all columns. Denied is the error for a forbidden
	// column.
	Column func(id uint32) bool
	Denied error
	// NoHistory forbids time travel, because the policies that protected the earlier rows are unknown.
	NoHistory bool
	// Rows holds the policies. A row must satisfy at least one rule of every list.
	Rows [][]*RowRule
	// Masks maps column IDs to the expressions that replace the columns.
	Masks map[uint32]*RowRule
	// FixedMasks forbids the columns whose mask reads more than its row. Such a mask can show the session a value
	// that it hides from the author of the SQL.
	FixedMasks bool
}

// RowRule is a policy or mask expression over one row of a table.
type RowRule struct {
	// What names the rule in errors.
	What string
	// Stmt is "SELECT expression". Catalog resolves its tables and functions.
	Stmt    *sql.Statement
	Catalog Catalog
	// Reads maps the IDs of the columns that the rule may reference to their names.
	Reads map[uint32]string
	// Qualifier is the name by which the rule refers to its table. If it is empty, that is the table's
	// current name.
	Qualifier string
	// Own is true if the requesting user wrote the rule. Such a rule is as untrusted as the
	// statement: it must not raise errors for rows that other rules hide, because an error could
	// leak their values.
	Own bool
}

// OwnLocation is a special source position that marks a generated column reference whose value the
// client never sees. Such a reference needs no privilege and is not masked. UPDATE uses it to copy
// the columns that it does not set.
const OwnLocation = -2

// PeriodColumnIDs returns the IDs of the columns whose values FOR VALID_TIME reveals.
func PeriodColumnIDs(t *schema.Table) (ids []uint32) {
	for _, f := range t.Schema.Fields {
		if x := t.Temporal(); x != nil && (f.Name == x.ValidFrom || f.Name == x.ValidTo) {
			ids = append(ids, f.ID)
		}
	}
	return ids
}
