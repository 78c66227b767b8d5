// Package ddl translates CREATE TABLE, ALTER TABLE and CREATE INDEX syntax trees into schemas and
// table configs. The session checks privileges, validates existing rows and sends the result to the
// controllers.
package ddl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Table is a table definition that a DDL statement is building or changing. It is not safe for
// concurrent use.
type Table struct {
	Schema *schema.Schema
	Type   schema.TableType
	// Notices lists messages for the client about clauses that were ignored or adapted.
	Notices []string
	// UnenforcedKeys is true if the setting enforce_constraints is off. FOREIGN KEY clauses are
	// then ignored. Other constraints that the table cannot enforce are ignored too, instead of
	// failing the statement.
	UnenforcedKeys bool
	// Versioning holds the temporal clauses of CREATE TABLE, or nil. It must be set before Create.
	Versioning *sql.Versioning
	// Temporary is true for a temporary table. It must be set before Create.
	Temporary bool
	// NameTaken, if not nil, reports whether the SQL schema has a relation or an index with the given
	// name, other than the indexes of this table's keys.
	NameTaken func(name string) bool
	// IsRelation, if not nil, reports whether this table, or another table, view or sequence of the SQL
	// schema, has the given name.
	IsRelation func(name string) bool
	// Interrupt, if not nil, is called between clauses and for each column name. Its error ends the statement.
	Interrupt func() error
	// OptionBytes is the length of the options that Set has received. Set calls Interrupt before it applies them.
	OptionBytes int
	// Literals has the session's settings and the limits on time and memory for parsing defaults. Its zero
	// value imposes no limit.
	Literals fn.Context
	// Fills lists the columns whose values must be written to the existing rows.
	Fills []Fill
	// AdoptedIndexes names the unique indexes that USING INDEX has turned into constraints.
	AdoptedIndexes []string
	// SerialColumns lists the columns that need sequences.
	SerialColumns []SerialColumn
	// SequenceChanges lists the changes that must still be applied to the sequences of identity columns.
	SequenceChanges []SequenceChange
	// CascadedKeys has the columns of each unique key that was dropped with CASCADE. The caller drops the
	// foreign keys of other tables that reference them.
	CascadedKeys [][]string
	// References are the new foreign keys.
	References []Reference
	// ReferencedIDs has the ID of each table that the caller has resolved for References, by its stored name.
	ReferencedIDs map[string]uint32

	// config is the table config as declared; see pinotconf.ParseDeclaredTable.
	config *schema.TableConfig
	// patches holds the options that are written in the terms of Pinot's document, until Set merges
	// them into config.
	patches []map[string]any
	// streamKind is the type of the table's stream, or "". It is known before config has the stream.
	streamKind string
	// temporalKey is the PRIMARY KEY of a new temporal table, without its period.
	temporalKey []string
	// old is the table before the change. It is nil during CREATE TABLE.
	old *schema.Table
	// steps holds the remaining work of Alter, by pass.
	steps [numPasses][]func() error
	// unpadded names the new columns that were declared as bpchar (blank-padded char) without a
	// length. They are stored as varchar, in which trailing spaces are significant, so they are
	// rejected in the key of a temporal table.
	unpadded []string
	// streamOptions maps each key of streamConfigs that the statement has set to the name of the
	// SQL option that set it.
	streamOptions map[string]string
}

// New returns a table without columns.
func New(name string) *Table {
	return &Table{Schema: &schema.Schema{Name: name, ColumnNulls: true, PostgresInput: true}, Type: schema.Offline, config: &schema.TableConfig{}}
}

// Open returns a mutable copy of an existing table's definition.
func Open(t *schema.Table) (_ *Table, err error) {
	plan.PollNow() // a statement can edit any number of tables
	out := &Table{Schema: t.Schema.Clone(), Type: t.Type, old: t, config: &schema.TableConfig{UniqueKey: t.Config.UniqueKey}}
	if len(t.Config.Raw) == 0 { // A temporary table has no config document.
		return out, nil
	}
	if out.config, _, _, err = pinotconf.ParseDeclaredTable(t.Config.Raw); err == nil && out.config.Stream != nil {
		out.streamKind = out.config.Stream.Kind
	}
	return out, err
}

// Stored returns the schema and the table config in the form that the cluster state stores.
func (t *Table) Stored() (_ *pb.Schema, configJSON []byte) {
	return clusterstate.EncodeSchema(t.Schema), t.document()
}

func (t *Table) document() []byte { return pinotconf.TableDocument(t.Schema.Name, t.Type, t.config) }

// Rename changes the name under which the table is stored in the cluster state.
func (t *Table) Rename(name string) (err error) {
	t.config.Raw, err = pinotconf.RenameTable(t.document(), name)
	t.Schema.Name = name
	return err
}

// UniqueKey reports whether the primary key is enforced.
func (t *Table) UniqueKey() bool { return t.config.UniqueKey }

func (t *Table) notice(text string) { t.Notices = append(t.Notices, text) }

// Find returns the position of a column, given its name as case-folded by the parser.
func (t *Table) Find(name string) (int, error) {
	if err := t.interrupted(); err != nil { // an option can list any number of columns
		return -1, err
	}
	if i := t.Schema.Index(name); i >= 0 {
		return i, nil
	}
	i, err := t.Schema.Lookup(name, false)
	if err != nil {
		return i, sqlerr.New(sqlerr.AmbiguousColumn, "%w", err)
	}
	if i >= 0 {
		return i, nil
	}
	e := sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, t.Schema.Name)
	var names []string
	for i := range t.Schema.Fields {
		names = append(names, t.Schema.Fields[i].Name)
	}
	if near, ok := sqlerr.Nearest(name, names); ok {
		e = e.WithHint("Did you mean %q?", near)
	}
	return -1, e
}

// AddField appends a column that has no column definition, as in CREATE TABLE AS.
func (t *Table) AddField(name string, typ schema.Type) error {
	typ, err := t.storageType(name, typ, -1)
	if err != nil {
		return err
	}
	t.Schema.Fields = append(t.Schema.Fields, schema.Field{Name: name, Type: typ})
	return t.checkNames()
}

func (t *Table) interrupted() error {
	if t.Interrupt == nil {
		return nil
	}
	return t.Interrupt()
}

func (t *Table) checkNames() error {
	if err := t.interrupted(); err != nil {
		return err
	}
	seen := map[string]bool{}
	for i := range t.Schema.Fields {
		name := t.Schema.Fields[i].Name
		low := strings.ToLower(name)
		switch {
		case seen[low]:
			return sqlerr.New(sqlerr.DuplicateColumn, "column %q specified more than once", name)
		case schema.ReservedName(name):
			return sqlerr.New(reservedName, "column name %q conflicts with a system column name", name)
		}
		seen[low] = true
	}
	return nil
}

// SQLSTATEs of DDL errors.
const (
	reservedName      = "42939"
	invalidDefinition = "42P16"
	invalidName       = "42602"
)

// Create applies a CREATE TABLE statement. like resolves the tables of LIKE clauses.
func (t *Table) Create(c *pg.CreateStmt, like func(*pg.RangeVar) (*schema.Table, error)) error {
	switch {
	case len(c.InhRelations) > 0 && c.Partbound != nil:
		return sqlerr.Unsupported("PARTITION OF").WithHint("Tables are split into segments by time and partition automatically.")
	case len(c.InhRelations) > 0:
		return sqlerr.Unsupported("INHERITS")
	case c.Partspec != nil:
		return sqlerr.Unsupported("PARTITION BY").WithHint("Tables are partitioned by time automatically. Use WITH (time_column = …) to choose the column.")
	case c.OfTypename != nil:
		return sqlerr.Unsupported("CREATE TABLE OF a type")
	case c.Tablespacename != "":
		t.notice("TABLESPACE has no effect: the tenant of a table determines its servers")
	}
	var constraints []*pg.Constraint // applied last, because they can precede their columns
	for _, n := range c.TableElts {
		var err error
		switch e := n.Node.(type) {
		case *pg.Node_ColumnDef:
			err = t.Add(e.ColumnDef)
		case *pg.Node_TableLikeClause:
			err = t.like(e.TableLikeClause, like)
		case *pg.Node_Constraint:
			constraints = append(constraints, e.Constraint)
		default:
			err = sqlerr.Unsupported("this CREATE TABLE clause")
		}
		if err = cmp.Or(err, t.interrupted()); err != nil {
			return err
		}
	}
	for _, k := range constraints {
		if err := cmp.Or(t.constraint(k, nil), t.interrupted()); err != nil {
			return err
		}
	}
	if err := t.checkNames(); err != nil {
		return err
	}
	if err := t.makeTemporal(); err != nil {
		return err
	}
	if err := t.Set(c.Options); err != nil {
		return err
	}
	t.mapDocumentColumn()
	// The option primary_key and the KEY of a temporal table declare a key without a name.
	if t.Schema.PrimaryKeyName == "" && (len(t.Schema.PrimaryKey) > 0 || t.Versioning != nil) {
		t.Schema.PrimaryKeyName = t.unusedKeyName("", "pkey")
	}
	return t.checkRules()
}

// Add appends a column.
func (t *Table) Add(c *pg.ColumnDef) error {
	loc := int(c.Location)
	if err := t.checkColumnClauses(c); err != nil {
		return err
	}
	field := schema.Field{Name: c.Colname, NotNull: c.IsNotNull}
	if err := t.setType(&field, c); err != nil {
		return err
	}
	if c.Colname == "" || len(c.Colname) > 63*4 {
		return sqlerr.New(invalidName, "column name must be between 1 and 252 bytes long").At(loc)
	}
	t.Schema.Fields = append(t.Schema.Fields, field)
	f := &t.Schema.Fields[len(t.Schema.Fields)-1]
	if isSerial(c.TypeName) {
		if err := t.addSerial(f, nil); err != nil {
			return err
		}
	}
	if c.CollClause != nil {
		if n := collationName(c.CollClause); n != "C" && n != "POSIX" && n != "default" && n != "ucs_basic" {
			return sqlerr.Unsupported("collation " + n).At(loc).WithHint(`Strings are sorted in byte order, as in the "C" collation.`)
		}
	}
	constraints, err := withAttributes(c.Constraints)
	if err != nil {
		return err
	}
	for _, k := range constraints {
		if t.old != nil && slices.Contains(tableConstraints, k.Contype) {
			t.scheduleConstraint(k, f.Name)
		} else if err := t.constraint(k, f); err != nil {
			return err
		}
	}
	if c.RawDefault != nil {
		return t.setDefault(f, c.RawDefault)
	}
	return nil
}

// tableConstraints are the kinds of constraints that belong to the table, even if a column declares
// them.
var tableConstraints = []pg.ConstrType{pg.ConstrType_CONSTR_CHECK, pg.ConstrType_CONSTR_PRIMARY, pg.ConstrType_CONSTR_UNIQUE, pg.ConstrType_CONSTR_FOREIGN}

// checkColumnClauses rejects a column definition in which one clause would override another.
func (t *Table) checkColumnClauses(c *pg.ColumnDef) error {
	count := map[pg.ConstrType]int{}
	if isSerial(c.TypeName) {
		count[pg.ConstrType_CONSTR_DEFAULT]++
	}
	for _, n := range c.Constraints {
		count[n.GetConstraint().GetContype()]++
	}
	switch loc := int(c.Location); {
	case count[pg.ConstrType_CONSTR_DEFAULT] > 1:
		return sqlerr.New(sqlerr.SyntaxError, "multiple default values specified for column %q of table %q", c.Colname, t.Schema.Name).At(loc)
	case count[pg.ConstrType_CONSTR_NULL] > 0 && count[pg.ConstrType_CONSTR_NOTNULL] > 0:
		return sqlerr.New(sqlerr.SyntaxError, "conflicting NULL/NOT NULL declarations for column %q of table %q", c.Colname, t.Schema.Name).At(loc)
	}
	return nil
}

func collationName(c *pg.CollateClause) string {
	return c.Collname[len(c.Collname)-1].GetString_().GetSval()
}

// setType gives a field the type of a column definition, including a time precision.
func (t *Table) setType(f *schema.Field, c *pg.ColumnDef) (err error) {
	f.TimePrecision, f.HasTimePrecision = 0, false
	if !declaresTimePrecision(c.TypeName) {
		f.Type, err = t.typeOf(c)
		return err
	}
	loc, digits := int(c.TypeName.Location), c.TypeName.Typmods[0].GetAConst().GetIval()
	plain := proto.Clone(c).(*pg.ColumnDef)
	plain.TypeName.Typmods = nil
	switch f.Type, err = t.typeOf(plain); {
	case err != nil:
		return err
	case len(c.TypeName.Typmods) > 1 || digits == nil || digits.Ival < 0:
		return sqlerr.New(sqlerr.InvalidParameter, "invalid type modifier").At(loc)
	case !f.Type.SupportsTimePrecision():
		return sqlerr.Unsupported("specifying a precision for a multidimensional array of times or timestamps").At(loc)
	case digits.Ival > schema.MaxTimePrecision:
		t.notice(fmt.Sprintf("precision of column %s reduced to maximum allowed, %d", f.Name, schema.MaxTimePrecision))
	}
	f.TimePrecision, f.HasTimePrecision = uint8(min(digits.Ival, schema.MaxTimePrecision)), true
	return nil
}

// declaresTimePrecision reports whether a type name has the form timestamp(3) or time(0).
func declaresTimePrecision(name *pg.TypeName) bool {
	if len(name.GetTypmods()) == 0 {
		return false
	}
	typ, ok := pgtype.ParseTypeName(name.Names[len(name.Names)-1].GetString_().GetSval())
	return ok && typ.SupportsTimePrecision()
}

func (t *Table) typeOf(c *pg.ColumnDef) (schema.Type, error) {
	loc := int(c.Location)
	if c.TypeName == nil {
		return schema.Type{}, sqlerr.New(sqlerr.SyntaxError, "column %q has no type", c.Colname).At(loc)
	}
	if isSerial(c.TypeName) {
		return serials[c.TypeName.Names[0].GetString_().GetSval()], nil
	}
	typ, err := typecheck.TypeOf(c.TypeName, fn.Postgres)
	if err != nil {
		return typ, err
	}
	if n := len(c.TypeName.ArrayBounds); n > schema.MaxDimensions {
		return typ, sqlerr.New("54000", "number of array dimensions (%d) exceeds the maximum allowed (%d)", n, schema.MaxDimensions).At(loc)
	} else if n > 1 {
		typ.More = uint8(n - 1)
	}
	return t.storageType(c.Colname, typ, int(c.TypeName.Location))
}

// nested returns the storage type of a multidimensional array, whose values are stored as text.
func (t *Table) nested(column string, typ schema.Type, loc int) (schema.Type, error) {
	more := typ.More
	typ.More = 0
	if typ.ID == schema.TypeChar {
		typ.ID = schema.TypeVarchar
	}
	typ, err := t.storageType(column, typ, loc)
	switch {
	case err != nil:
		return typ, err
	case typ.ID == schema.TypeNumeric && typ.Precision > 0:
		return typ, sqlerr.Unsupported("specifying a precision for a multidimensional numeric array").At(loc)
	case typ.Length > 0:
		return typ, sqlerr.Unsupported("specifying a length for the elements of a multidimensional array").At(loc).
			WithHint("Use text, varchar or varbit without a length.")
	}
	typ.More = more
	return schema.NestedOf(typ), nil
}

// serials maps the serial pseudo-types to integer types.
var serials = map[string]schema.Type{
	"smallserial": schema.Int16, "serial2": schema.Int16, "serial": schema.Int32, "serial4": schema.Int32, "bigserial": schema.Int64, "serial8": schema.Int64,
}

func isSerial(t *pg.TypeName) bool {
	return t != nil && len(t.Names) == 1 && serials[t.Names[0].GetString_().GetSval()] != schema.Type{}
}

// storageType maps a declared type to the column's type, for example name to text. It rejects types
// that cannot be stored.
func (t *Table) storageType(column string, typ schema.Type, loc int) (schema.Type, error) {
	if typ.More > 0 {
		return t.nested(column, typ, loc)
	}
	switch typ.ID {
	case schema.TypeBool, schema.TypeInt16, schema.TypeInt32, schema.TypeInt64, schema.TypeFloat32, schema.TypeFloat64, schema.TypeDate,
		schema.TypeTime, schema.TypeTimestamp, schema.TypeTimestampTZ, schema.TypeText, schema.TypeVarchar, schema.TypeSymbol, schema.TypeJSON,
		schema.TypeJSONB, schema.TypeBytea, schema.TypeUUID, schema.TypeInterval, schema.TypeMoney, schema.TypeInet, schema.TypeCIDR,
		schema.TypeMacaddr, schema.TypeMacaddr8, schema.TypeTimeTZ, schema.TypeBit, schema.TypeVarbit, schema.TypeNested:
		return typ, nil
	case schema.TypeNumeric:
		p, scale := typ.Digits()
		if p > 0 && (scale < 0 || scale > p) {
			return typ, sqlerr.Unsupported("a numeric column whose scale is negative or greater than its precision").At(loc)
		}
		if p <= schema.MaxPrecision {
			return typ, nil
		}
		return typ, sqlerr.Unsupported("a numeric column with a precision greater than 38").At(loc).
			WithHint("Use a precision of at most 38, or double precision.")
	case schema.TypeChar:
		if typ.Length > 0 {
			return typ, nil
		}
		t.notice("column " + column + " is stored as varchar: values are not padded with spaces")
		t.unpadded = append(t.unpadded, column)
		typ.ID = schema.TypeVarchar
	case schema.TypeName, schema.TypeUnknown, schema.TypeInternalChar, schema.TypeRegclass, schema.TypeRegtype:
		typ = schema.Type{ID: schema.TypeText, List: typ.List}
	case schema.TypeOID:
		typ.ID = schema.TypeInt64
	default:
		return typ, sqlerr.Unsupported("a column of type " + typ.String()).At(loc)
	}
	return typ, nil
}

// constraint applies a constraint of column f, or a table constraint if f is nil.
func (t *Table) constraint(c *pg.Constraint, f *schema.Field) error {
	if err := t.interrupted(); err != nil {
		return err
	}
	loc := int(c.Location)
	if c.WithoutOverlaps && (t.Versioning == nil || c.Contype != pg.ConstrType_CONSTR_PRIMARY) {
		return sqlerr.New(sqlerr.FeatureNotSupported,
			"WITHOUT OVERLAPS is supported only in a PRIMARY KEY, and only when creating a table with PERIOD FOR").At(loc)
	}
	if c.Deferrable && (c.Contype == pg.ConstrType_CONSTR_PRIMARY || c.Contype == pg.ConstrType_CONSTR_UNIQUE) {
		return sqlerr.Unsupported("a DEFERRABLE primary key or unique constraint").At(loc).
			WithHint("Omit DEFERRABLE. Unique keys are checked at the end of each statement, so one UPDATE can swap or shift keys.")
	}
	switch c.Contype {
	case pg.ConstrType_CONSTR_NULL:
		f.NotNull = false
	case pg.ConstrType_CONSTR_NOTNULL:
		if f == nil {
			return sqlerr.Unsupported("NOT NULL as a table constraint").At(loc).WithHint("Specify NOT NULL in the column definition.")
		}
		f.NotNull = true
	case pg.ConstrType_CONSTR_DEFAULT:
		return t.setDefault(f, c.RawExpr)
	case pg.ConstrType_CONSTR_IDENTITY:
		f.Identity = identities[c.GeneratedWhen]
		return t.addSerial(f, c.Options)
	case pg.ConstrType_CONSTR_CHECK:
		return t.addCheck(c)
	case pg.ConstrType_CONSTR_GENERATED:
		return t.generate(f, c)
	case pg.ConstrType_CONSTR_PRIMARY:
		if t.Versioning != nil {
			return t.temporalPrimaryKey(c, f)
		}
		return t.primaryKey(c, f)
	case pg.ConstrType_CONSTR_UNIQUE:
		return t.unique(c, f)
	case pg.ConstrType_CONSTR_FOREIGN:
		if t.UnenforcedKeys {
			t.notice("the foreign key is ignored: it is neither enforced nor stored")
			return nil
		}
		return t.addForeignKey(c, f)
	case pg.ConstrType_CONSTR_EXCLUSION:
		if t.UnenforcedKeys {
			t.notice("the constraint is ignored: it is neither enforced nor stored")
			return nil
		}
		return sqlerr.Unsupported("EXCLUDE").At(loc).WithHint("Use SET enforce_constraints = off to create the table without the constraint.")
	default:
		return sqlerr.Unsupported("this type of constraint").At(loc)
	}
	return nil
}
