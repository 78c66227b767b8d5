package catalog

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// This file builds the catalog rows that describe unique and foreign key constraints.

// Referrer identifies a foreign key and the table that declares it.
type Referrer struct {
	Table *schema.Table
	Key   schema.ForeignKey
}

// Referring returns the foreign keys that reference a table, given the table's name in the cluster
// state.
func (c *Catalog) Referring(table string) []Referrer { return c.snapshot().refers[table] }

// addReferrers indexes foreign keys by referenced table.
func (s *snapshot) addReferrers() {
	s.refers = map[string][]Referrer{}
	for _, e := range s.entries {
		if !e.isTable() {
			continue
		}
		for _, f := range e.table.Schema.ForeignKeys {
			to := e.refersTo(&f)
			s.refers[to] = append(s.refers[to], Referrer{e.table, f})
		}
	}
}

// hasForeignKeys reports whether a table is on either side of a foreign key. PostgreSQL implements
// foreign keys with triggers, so its tools look for them only if relhastriggers is set.
func (s *snapshot) hasForeignKeys(e *entry) bool {
	return e.isTable() && (len(e.table.Schema.ForeignKeys) > 0 || len(s.refers[e.table.Name]) > 0)
}

// refersTo returns the name, as stored in the cluster state, of the table that a foreign key
// references.
func (e *entry) refersTo(f *schema.ForeignKey) string {
	if f.Table == "" {
		return e.table.Name
	}
	return f.Table
}

// The OIDs of key constraints are derived from the table's ID and their position, which Schema.Validate limits.
const (
	firstUniqueOID  = 6 << ruleBits
	firstForeignOID = 7 << ruleBits
	// constraintBit distinguishes the OID of a unique constraint from that of its index.
	constraintBit = 0x80
)

func (e *entry) uniqueOID(i int) uint32 { return firstUniqueOID | e.id()<<8&ruleMask | uint32(i)&0x7f }

func (e *entry) foreignOID(i int) uint32 {
	return firstForeignOID | e.id()<<8&ruleMask | uint32(i)&0xff
}

// attributeNumbers returns the 1-based positions of the named columns.
func attributeNumbers(columns ddl.ColumnFinder, names []string) []int16 {
	out := make([]int16, len(names))
	for i, name := range names {
		out[i] = int16(columns.Index(name) + 1)
	}
	return out
}

// uniqueIndexes returns the indexes that back UNIQUE constraints.
func (e *entry) uniqueIndexes(columns ddl.ColumnFinder) (out []*index) {
	if !e.isTable() {
		return nil
	}
	for i, u := range e.table.Schema.Uniques {
		if !u.Index {
			out = append(out, &index{oid: e.uniqueOID(i), name: u.Name, method: "btree", columns: attributeNumbers(columns, u.Columns), unique: true})
		}
	}
	return out
}

// constraint is the pg_constraint row of a key or a CHECK constraint.
type constraint struct {
	oid, index, other    uint32
	name, kind           string
	columns, keys        []int16
	onDelete             string // a pg_constraint action code; see actionCodes
	onUpdate             string
	deferrable, deferred bool
	notValid             bool
	definition           string // the constraint's SQL; for a foreign key, only the part before the referenced table's name
	to                   *entry // referenced table, or nil
	rest                 string // text after the referenced table's name
}

// text returns the constraint's definition as SQL. It qualifies the referenced table unless that
// table is on the search path.
func (con *constraint) text(path []string) string {
	if con.to == nil {
		return con.definition
	}
	return con.definition + visibleName(con.to.namespace, con.to.name, path) + con.rest
}

// actionCodes maps referential actions to pg_constraint codes. actionRules maps the codes to
// standard SQL names.
var (
	actionCodes = map[string]string{"": "a", schema.Restrict: "r", "cascade": "c", "set null": "n", "set default": "d"}
	actionRules = map[string]string{"a": "NO ACTION", "r": "RESTRICT", "c": "CASCADE", "n": "SET NULL", "d": "SET DEFAULT"}
)

// keyConstraints returns a table's unique and foreign key constraints.
func (s *snapshot) keyConstraints(e *entry) (out []constraint) {
	if !e.isTable() {
		return nil
	}
	for i, u := range e.table.Schema.Uniques {
		if !u.Index {
			out = append(out, constraint{oid: e.uniqueOID(i) | constraintBit, index: e.uniqueOID(i), name: u.Name, kind: "u",
				columns: attributeNumbers(e.table.Schema, u.Columns), definition: "UNIQUE (" + identList(u.Columns) + ")"})
		}
	}
	for i, f := range e.table.Schema.ForeignKeys {
		to := s.exact[e.refersTo(&f)]
		if to == nil {
			continue
		}
		con := constraint{
			oid:        e.foreignOID(i),
			other:      to.oid,
			name:       f.Name,
			kind:       "f",
			columns:    attributeNumbers(e.table.Schema, f.Columns),
			keys:       attributeNumbers(to.table.Schema, f.Keys),
			onDelete:   actionCodes[f.OnDelete],
			onUpdate:   actionCodes[f.OnUpdate],
			deferrable: f.Deferrable,
			deferred:   f.InitiallyDeferred,
			definition: "FOREIGN KEY (" + identList(f.Columns) + ") REFERENCES ",
			to:         to,
			rest:       "(" + identList(f.Keys) + ")",
		}
		for _, x := range to.indexes {
			if slices.Equal(x.columns, con.keys) && (x.primary || x.unique) {
				con.index = x.oid
				break
			}
		}
		if f.OnUpdate != "" {
			con.rest += " ON UPDATE " + strings.ToUpper(f.OnUpdate)
		}
		if f.OnDelete != "" {
			con.rest += " ON DELETE " + strings.ToUpper(f.OnDelete)
		}
		if f.Deferrable {
			con.rest += " DEFERRABLE"
		}
		if f.InitiallyDeferred {
			con.rest += " INITIALLY DEFERRED"
		}
		con.notValid, con.rest = f.NotValid, con.rest+notValidClause(f.NotValid)
		out = append(out, con)
	}
	return out
}

// allKeyConstraints returns the primary key, if any, followed by keyConstraints.
func (s *snapshot) allKeyConstraints(e *entry) []constraint {
	rest := s.keyConstraints(e)
	if !e.hasPrimaryKey() {
		return rest
	}
	return append([]constraint{{oid: e.constraintOID(), index: e.indexOID(), name: indexName(e), kind: "p", columns: e.keyColumns()}}, rest...)
}

// notValidClause returns the end of a constraint's definition.
func notValidClause(notValid bool) string {
	if notValid {
		return " NOT VALID"
	}
	return ""
}

// allConstraints returns allKeyConstraints, followed by the CHECK constraints.
func (s *snapshot) allConstraints(e *entry) []constraint {
	out := s.allKeyConstraints(e)
	for i := range e.table.Schema.Checks {
		k := &e.table.Schema.Checks[i]
		out = append(out, constraint{oid: e.checkOID(i), name: k.Name, kind: "c", columns: e.referencesOf(k.Expression).columns})
	}
	return out
}

var constraintTypes = map[string]string{"p": "PRIMARY KEY", "u": "UNIQUE", "f": "FOREIGN KEY", "c": "CHECK"}

func tableConstraintRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "constraint_schema", "table_schema", "constraint_name", "table_name", "constraint_type", "is_deferrable", "initially_deferred")
	yesNo := map[bool]string{true: "YES", false: "NO"}
	for _, e := range s.entries {
		for _, con := range s.allConstraints(e) {
			r.Add(e.namespace, e.namespace, con.name, e.name, constraintTypes[con.kind], yesNo[con.deferrable], yesNo[con.deferred])
		}
	}
	db := c.src.Database()
	return r.Done(map[string]any{
		"constraint_catalog": db, "table_catalog": db, "enforced": "YES",
	})
}

func keyColumnRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "constraint_schema", "table_schema", "constraint_name", "table_name", "column_name", "ordinal_position", "position_in_unique_constraint")
	for _, e := range s.entries {
		for _, con := range s.allKeyConstraints(e) {
			for i, n := range con.columns {
				var other any
				if con.kind == "f" {
					other = i + 1
				}
				r.Add(e.namespace, e.namespace, con.name, e.name, e.table.Schema.Fields[n-1].Name, i+1, other)
			}
		}
	}
	db := c.src.Database()
	return r.Done(map[string]any{"constraint_catalog": db, "table_catalog": db})
}

// constraintColumnRows builds constraint_column_usage, which lists the referenced columns for a
// foreign key.
func constraintColumnRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "constraint_schema", "table_schema", "constraint_name", "table_name", "column_name")
	for _, e := range s.entries {
		for _, con := range s.allConstraints(e) {
			of, columns := e, con.columns
			if con.kind == "f" {
				of, columns = s.byOID[con.other], con.keys
			}
			for _, n := range columns {
				r.Add(e.namespace, of.namespace, con.name, of.name, of.table.Schema.Fields[n-1].Name)
			}
		}
	}
	db := c.src.Database()
	return r.Done(map[string]any{"constraint_catalog": db, "table_catalog": db})
}

// keyConstraint returns the constraint with an OID, nil for none.
func (c *Catalog) keyConstraint(oid uint32) *constraint {
	if oid&^ruleMask != firstUniqueOID&^ruleMask && oid&^ruleMask != firstForeignOID&^ruleMask {
		return nil
	}
	s := c.snapshot()
	if e := s.byOID[tableOID(oid&ruleMask>>8)]; e != nil {
		for _, con := range s.keyConstraints(e) {
			if con.oid == oid {
				return &con
			}
		}
	}
	return nil
}

func referentialRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "constraint_schema", "constraint_name", "unique_constraint_schema", "unique_constraint_name", "delete_rule", "update_rule")
	for _, e := range s.entries {
		for _, con := range s.keyConstraints(e) {
			if con.kind != "f" {
				continue
			}
			to, index := s.indexOf(con.index)
			if index == nil {
				continue
			}
			r.Add(e.namespace, con.name, to.namespace, index.name, actionRules[con.onDelete], actionRules[con.onUpdate])
		}
	}
	db := c.src.Database()
	return r.Done(map[string]any{"constraint_catalog": db, "unique_constraint_catalog": db, "match_option": "NONE"})
}
