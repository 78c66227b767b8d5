package catalog

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// This file builds the catalog rows that describe defaults, CHECK constraints and other stored
// expressions.

// defaultOf returns a column's DEFAULT as SQL, or nil. It omits identity columns, and Pinot's
// default null values, which only substitute for NULL.
func defaultOf(e *entry, f *schema.Field) any {
	switch {
	case ddl.IsIdentity(f):
		return nil
	case valueKeyword.MatchString(f.Computed):
		return strings.ToUpper(f.Computed)
	case f.Computed != "":
		return f.Computed
	case !f.HasDefault || !e.table.Schema.ColumnNulls:
		return nil
	case f.Type.IsNumeric() || f.Type == schema.Bool:
		return f.Default
	}
	// PostgreSQL casts the literal to the column's type without its modifier, for example to
	// varchar rather than varchar(10).
	typ := schema.Type{ID: f.Type.ID, List: f.Type.List}.String()
	switch f.Type.ID {
	case schema.TypeChar:
		typ = pgtype.InternalName(f.Type)
	case schema.TypeBit, schema.TypeNested, schema.TypeNumeric:
		typ = f.Type.String()
	}
	return sqlquote.Literal(f.Default) + "::" + typ
}

// valueKeyword matches the functions that SQL calls with a keyword. Schema tools compare a default
// with the text that PostgreSQL prints, which has these keywords in upper case.
var valueKeyword = regexp.MustCompile(`^(current_(date|time|timestamp|user)|localtime|localtimestamp|session_user)(\(\d\))?$`)

func identityOf(f *schema.Field) any {
	return map[string]any{"always": "ALWAYS", "default": "BY DEFAULT"}[f.Identity]
}

func itoa64(n int64) string { return strconv.FormatInt(n, 10) }

// The OIDs of defaults and CHECK constraints are derived from the table's ID.
const (
	firstDefaultOID = 4 << ruleBits
	firstCheckOID   = 5 << ruleBits
	ruleBits        = 29
	ruleMask        = 1<<ruleBits - 1
)

func (e *entry) id() uint32 { return (e.oid - firstUserOID) / oidsPerTable }

func (e *entry) defaultOID(i int) uint32 {
	return firstDefaultOID | e.id()<<11&ruleMask | uint32(i+1)
}

func (e *entry) checkOID(i int) uint32 { return firstCheckOID | e.id()<<8&ruleMask | uint32(i) }

// check returns the CHECK constraint with the given OID, or nil.
func (c *Catalog) check(oid uint32) *schema.Check {
	if oid&^ruleMask != firstCheckOID {
		return nil
	}
	e := c.snapshot().byOID[tableOID(oid&ruleMask>>8)]
	if e == nil || int(oid&0xff) >= len(e.table.Schema.Checks) {
		return nil
	}
	return &e.table.Schema.Checks[oid&0xff]
}

// expressionReferences lists what a stored expression refers to. No list has duplicates, so it is far smaller than the
// syntax tree.
type expressionReferences struct {
	columns   []int16     // attribute numbers, in ascending order; never nil
	sequences []string    // in the input syntax of regclass
	functions [][2]string // the schema, which may be "", and the name, both in lower case
}

// referencesOf returns the references of a stored expression of e's table. It parses each expression only once, because
// statements that need the references of all tables would otherwise wait for every user's largest definitions.
func (e *entry) referencesOf(expression string) *expressionReferences {
	if cached, ok := e.references.Load(expression); ok {
		return cached.(*expressionReferences)
	}
	refs := &expressionReferences{columns: []int16{}}
	for _, i := range storedexpr.ReferencedFields(e.table.Schema, expression) {
		refs.columns = append(refs.columns, int16(i+1))
	}
	sequences, calls := storedexpr.ReferencedObjects(expression)
	slices.Sort(sequences)
	refs.sequences = slices.Clone(slices.Compact(sequences)) // a clone does not keep the capacity
	functions := map[[2]string]bool{}
	for _, parts := range calls {
		parts = append([]string{""}, parts...)
		functions[[2]string{strings.ToLower(parts[len(parts)-2]), strings.ToLower(parts[len(parts)-1])}] = true
	}
	refs.functions = slices.Collect(maps.Keys(functions))
	e.references.Store(expression, refs)
	return refs
}

// cachedReferences returns a table's reference cache from the earlier snapshot s, or nil if s is nil or the table is new or altered.
func (s *snapshot) cachedReferences(raw string, now *schema.Schema) *sync.Map {
	if s == nil || s.exact[raw] == nil || s.exact[raw].table.Schema != now {
		return nil
	}
	return s.exact[raw].references
}

func attrdefRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "adrelid", "adnum", "adbin")
	for _, e := range s.entries {
		for i := range e.table.Schema.Fields {
			if text := defaultOf(e, &e.table.Schema.Fields[i]); text != nil {
				r.Add(e.defaultOID(i), e.oid, i+1, text)
			}
		}
	}
	return r.Done(nil)
}

func checkConstraintRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "constraint_schema", "constraint_name", "check_clause")
	for _, e := range s.entries {
		for i := range e.table.Schema.Checks {
			r.Add(e.namespace, e.table.Schema.Checks[i].Name, "("+e.table.Schema.Checks[i].Expression+")")
		}
	}
	return r.Done(map[string]any{"constraint_catalog": c.src.Database()})
}

// ExpressionPath returns the search path for the functions in the stored expressions of t.
func ExpressionPath(t *schema.Table) []string {
	space, _ := schema.SplitSchema(t.Name)
	return slices.Compact([]string{cmp.Or(space, schema.PublicSchema), schema.PublicSchema})
}

// objectsOf returns the OIDs of the sequences that a stored expression of e, such as a column default,
// uses, and of all overloads of the user-defined functions that it calls.
func (c *Catalog) objectsOf(e *entry, expression string) (sequences, functions []uint32) {
	refs := e.referencesOf(expression)
	for _, name := range refs.sequences {
		if oid, ok := c.LookupRegclass(nil, name); ok {
			sequences = append(sequences, oid)
		}
	}
	for _, name := range refs.functions {
		for _, o := range c.overloadsOnPath(ExpressionPath(e.table), name[0], name[1]) {
			functions = append(functions, tableOID(o.Id))
		}
	}
	slices.Sort(sequences)
	slices.Sort(functions)
	return slices.Compact(sequences), slices.Compact(functions)
}

// ExpressionUse is a stored expression that depends on a sequence or a function.
type ExpressionUse struct {
	Object      *pb.SQLObject // the sequence or function
	Table       *schema.Table
	Text        string
	Description string // for example "constraint c on table t"
}

// ExpressionUses returns the stored expressions, such as column defaults, that use one of the given sequences
// and functions. A call uses all overloads of its function. Each expression is listed once, with a sequence if
// it uses one of those.
func (c *Catalog) ExpressionUses(objects ...*pb.SQLObject) (uses []ExpressionUse) {
	if len(objects) == 0 {
		return nil // without visiting every table
	}
	byOID := map[uint32]*pb.SQLObject{}
	for _, o := range objects {
		byOID[tableOID(o.Id)] = o
	}
	for _, e := range c.snapshot().entries {
		add := func(what string, expressions ...string) {
			for _, text := range expressions {
				plan.PollNow()
				sequences, functions := c.objectsOf(e, text)
				for _, oid := range append(sequences, functions...) {
					if o := byOID[oid]; o != nil {
						uses = append(uses, ExpressionUse{o, e.table, text, what + " table " + e.name})
						break
					}
				}
			}
		}
		s := e.table.Schema
		for i := range s.Fields {
			switch f := &s.Fields[i]; {
			case ddl.Generated(f):
				add("column "+f.Name+" of", f.Computed)
			case f.Computed != "":
				add("default value for column "+f.Name+" of", f.Computed)
			}
		}
		for _, k := range s.Checks {
			add("constraint "+k.Name+" on", k.Expression)
		}
		for _, x := range s.UniqueIndexes {
			add("index "+x.Name+" on", x.Expressions()...)
		}
	}
	return uses
}
