package ddl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// pass is a phase of ALTER TABLE. As in PostgreSQL, the subcommands run pass by pass, and in
// written order only within a pass. A constraint can therefore use a column that is added after it,
// and DROP COLUMN c always means the column that existed before the statement.
type pass int

const (
	passDrop pass = iota
	passAlterType
	passAddColumn
	passQueueConstraint // puts table constraints behind the constraints of the new columns
	passSetNotNull
	passUsingIndex
	passAddKey
	passAddOther // CHECK, FOREIGN KEY, defaults and identities
	passRest
	numPasses
)

// Alter applies the subcommands of ALTER TABLE. It changes only the definition. Fills and
// Unverified tell the caller what must be done to the existing rows.
func (t *Table) Alter(cmds []*pg.Node) error {
	for _, n := range cmds {
		c := n.GetAlterTableCmd()
		t.schedule(passOf(c), func() error {
			return t.Cascade(c.Behavior == pg.DropBehavior_DROP_CASCADE, func() error { return t.alter(c) })
		})
	}
	for p := range numPasses {
		for _, step := range t.steps[p] { // a step can schedule others, but only in later passes
			if err := cmp.Or(step(), t.interrupted()); err != nil {
				return err
			}
		}
	}
	if len(t.Schema.Fields) == 0 {
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot drop all columns of table %q", t.Schema.Name)
	}
	return nil
}

func (t *Table) schedule(p pass, step func() error) { t.steps[p] = append(t.steps[p], step) }

func passOf(c *pg.AlterTableCmd) pass {
	switch c.Subtype {
	case pg.AlterTableType_AT_DropColumn, pg.AlterTableType_AT_DropConstraint, pg.AlterTableType_AT_DropNotNull,
		pg.AlterTableType_AT_DropIdentity, pg.AlterTableType_AT_DropExpression:
		return passDrop
	case pg.AlterTableType_AT_AlterColumnType:
		return passAlterType
	case pg.AlterTableType_AT_AddColumn:
		return passAddColumn
	case pg.AlterTableType_AT_AddConstraint:
		return passQueueConstraint
	case pg.AlterTableType_AT_SetNotNull:
		return passSetNotNull
	case pg.AlterTableType_AT_AddIdentity:
		return passAddOther
	case pg.AlterTableType_AT_ColumnDefault:
		if c.Def == nil {
			return passDrop
		}
		return passAddOther
	}
	return passRest
}

// scheduleConstraint adds a constraint in the pass for its kind. column is the new column that
// declares it, or "" for a table constraint.
func (t *Table) scheduleConstraint(c *pg.Constraint, column string) {
	p := passAddOther
	switch {
	case c.Indexname != "":
		p = passUsingIndex
	case c.Contype == pg.ConstrType_CONSTR_PRIMARY, c.Contype == pg.ConstrType_CONSTR_UNIQUE:
		p = passAddKey
	}
	t.schedule(p, func() error {
		var f *schema.Field
		if column != "" {
			f = &t.Schema.Fields[t.Schema.Index(column)]
		}
		if err := t.constraint(c, f); err != nil {
			return err
		}
		return t.checkRules()
	})
}

// alter applies one subcommand.
func (t *Table) alter(c *pg.AlterTableCmd) error {
	switch c.Subtype {
	case pg.AlterTableType_AT_AddColumn:
		return t.addColumn(c)
	case pg.AlterTableType_AT_DropColumn:
		return t.dropColumn(c)
	case pg.AlterTableType_AT_AlterColumnType:
		return t.alterType(c)
	case pg.AlterTableType_AT_ColumnDefault:
		return t.column(c, func(f *schema.Field) error {
			if f.Identity != "" {
				return sqlerr.New(sqlerr.SyntaxError, "column %q of relation %q is %s column", f.Name, t.Schema.Name, generatedOrIdentity(f))
			}
			if c.Def == nil {
				f.Default, f.HasDefault, f.Computed = "", false, ""
				return nil
			}
			return t.setDefault(f, c.Def)
		})
	case pg.AlterTableType_AT_SetNotNull:
		return t.column(c, func(f *schema.Field) error {
			if !f.NotNull && t.Type == schema.Realtime {
				return sqlerr.New(sqlerr.FeatureNotSupported,
					"cannot set column %q to NOT NULL because rows ingested from the stream may contain null values", f.Name)
			}
			f.NotNull = true
			return nil
		})
	case pg.AlterTableType_AT_DropNotNull:
		return t.column(c, func(f *schema.Field) error {
			if IsIdentity(f) {
				return sqlerr.New(sqlerr.SyntaxError, "column %q of relation %q is an identity column", f.Name, t.Schema.Name)
			}
			if t.UniqueKey() && slices.Contains(t.Schema.PrimaryKey, f.Name) {
				return sqlerr.New(invalidDefinition, "column %q is in a primary key", f.Name)
			}
			f.NotNull = false
			return nil
		})
	case pg.AlterTableType_AT_AddIdentity, pg.AlterTableType_AT_SetIdentity, pg.AlterTableType_AT_DropIdentity:
		return t.column(c, func(f *schema.Field) error { return t.identity(c, f) })
	case pg.AlterTableType_AT_DropExpression:
		return t.column(c, func(f *schema.Field) error { return t.dropExpression(c, f) })
	case pg.AlterTableType_AT_SetRelOptions:
		return t.Set(c.Def.GetList().GetItems())
	case pg.AlterTableType_AT_ResetRelOptions:
		return t.reset(c.Def.GetList().GetItems())
	case pg.AlterTableType_AT_AddConstraint:
		t.scheduleConstraint(c.Def.GetConstraint(), "")
		return nil
	case pg.AlterTableType_AT_ValidateConstraint:
		return t.validateConstraint(c.Name)
	case pg.AlterTableType_AT_AlterConstraint:
		return sqlerr.Unsupported("ALTER TABLE … ALTER CONSTRAINT").WithHint("Drop the constraint and add it again in one ALTER TABLE.")
	case pg.AlterTableType_AT_DropConstraint:
		if t.config.Temporal != nil && c.Name == t.Schema.PrimaryKeyName {
			return sqlerr.Unsupported("dropping the key of a temporal table")
		}
		if t.dropConstraint(c.Name) {
			return nil
		}
		if c.MissingOk {
			t.notice(`constraint "` + c.Name + `" of relation "` + t.Schema.Name + `" does not exist, skipping`)
			return nil
		}
		return sqlerr.New(sqlerr.UndefinedObject, "constraint %q of relation %q does not exist", c.Name, t.Schema.Name)
	case pg.AlterTableType_AT_ChangeOwner, pg.AlterTableType_AT_EnableRowSecurity, pg.AlterTableType_AT_DisableRowSecurity,
		pg.AlterTableType_AT_ForceRowSecurity, pg.AlterTableType_AT_NoForceRowSecurity:
		return sqlerr.Unsupported("combining OWNER TO or ROW LEVEL SECURITY with other ALTER TABLE actions").WithHint("Run it as a separate statement.")
	case pg.AlterTableType_AT_SetOptions, pg.AlterTableType_AT_ResetOptions:
		return t.column(c, func(*schema.Field) error { return t.ignoreOptions(c.Def.GetList().GetItems(), columnParameters) })
	case pg.AlterTableType_AT_SetStatistics, pg.AlterTableType_AT_SetStorage, pg.AlterTableType_AT_ClusterOn, pg.AlterTableType_AT_ReplicaIdentity,
		pg.AlterTableType_AT_DropCluster, pg.AlterTableType_AT_SetCompression,
		pg.AlterTableType_AT_SetLogged, pg.AlterTableType_AT_SetUnLogged, pg.AlterTableType_AT_SetTableSpace, pg.AlterTableType_AT_SetAccessMethod,
		pg.AlterTableType_AT_DropOids, pg.AlterTableType_AT_EnableTrigAll, pg.AlterTableType_AT_DisableTrigAll,
		pg.AlterTableType_AT_EnableTrigUser, pg.AlterTableType_AT_DisableTrigUser:
		t.notice("this ALTER TABLE action has no effect")
		return nil
	}
	return sqlerr.Unsupported("ALTER TABLE … " + strings.TrimPrefix(c.Subtype.String(), "AT_"))
}

// validateConstraint marks a NOT VALID constraint as valid, so that Unverified lists it.
func (t *Table) validateConstraint(name string) error {
	if i := slices.IndexFunc(t.Schema.Checks, func(k schema.Check) bool { return k.Name == name }); i >= 0 {
		t.Schema.Checks[i].NotValid = false
		return nil
	}
	if f := t.Foreign(name); f != nil {
		f.NotValid = false
		return nil
	}
	if name == t.Schema.PrimaryKeyName || slices.ContainsFunc(t.Keys(), func(u schema.Unique) bool { return u.Name == name && !u.Index }) {
		return sqlerr.New(sqlerr.WrongObjectType, "constraint %q of relation %q is not a foreign key or check constraint", name, t.Schema.Name)
	}
	return sqlerr.New(sqlerr.UndefinedObject, "constraint %q of relation %q does not exist", name, t.Schema.Name)
}

// identity adds, changes or drops GENERATED … AS IDENTITY.
func (t *Table) identity(c *pg.AlterTableCmd, f *schema.Field) error {
	switch {
	case Generated(f):
		return sqlerr.New(sqlerr.ObjectNotInState, "column %q of relation %q is a generated column", f.Name, t.Schema.Name)
	case c.Subtype == pg.AlterTableType_AT_AddIdentity:
		if f.Identity != "" {
			return sqlerr.New(sqlerr.ObjectNotInState, "column %q of relation %q is already an identity column", f.Name, t.Schema.Name)
		}
		if !f.NotNull {
			return sqlerr.New(sqlerr.ObjectNotInState, "column %q of relation %q must be declared NOT NULL before identity can be added", f.Name, t.Schema.Name)
		}
		k := c.Def.GetConstraint()
		f.Identity = identities[k.GeneratedWhen]
		return t.addSerial(f, k.Options)
	case f.Identity == "" && c.MissingOk:
		t.notice(`column "` + f.Name + `" of relation "` + t.Schema.Name + `" is not an identity column, skipping`)
		return nil
	case f.Identity == "":
		return sqlerr.New(sqlerr.ObjectNotInState, "column %q of relation %q is not an identity column", f.Name, t.Schema.Name)
	case c.Subtype == pg.AlterTableType_AT_DropIdentity:
		f.Identity, f.Computed = "", ""
		return nil
	}
	change := SequenceChange{Column: f.Name}
	for _, n := range c.Def.GetList().GetItems() {
		switch d := n.GetDefElem(); d.Defname {
		case "generated":
			f.Identity = identities[string(d.Arg.GetInteger().GetIval())]
		case "restart", "start", "increment", "minvalue", "maxvalue", "cache", "cycle":
			change.Options = append(change.Options, n)
		default:
			return sqlerr.New(sqlerr.SyntaxError, "sequence option %q not supported here", d.Defname).At(int(d.Location))
		}
	}
	if len(change.Options) > 0 {
		t.SequenceChanges = append(t.SequenceChanges, change)
	}
	return nil
}

// column calls f with the column that a command names.
func (t *Table) column(c *pg.AlterTableCmd, f func(*schema.Field) error) error {
	i, err := t.Find(c.Name)
	if err != nil {
		return err
	}
	return f(&t.Schema.Fields[i])
}

func (t *Table) addColumn(c *pg.AlterTableCmd) error {
	def := c.Def.GetColumnDef()
	if c.MissingOk && t.Schema.Index(def.Colname) >= 0 {
		t.notice(`column "` + def.Colname + `" of relation "` + t.Schema.Name + `" already exists, skipping`)
		return nil
	}
	if t.Schema.Index(def.Colname) >= 0 {
		return sqlerr.New(sqlerr.DuplicateColumn, "column %q of relation %q already exists", def.Colname, t.Schema.Name)
	}
	t.keepDocumentColumn()
	serials := len(t.SerialColumns)
	if err := t.Add(def); err != nil {
		return err
	}
	if err := cmp.Or(t.checkNames(), t.checkRules()); err != nil {
		return err
	}
	// The existing rows of a stream table stay NULL, because they cannot be rewritten.
	f := t.Schema.Fields[len(t.Schema.Fields)-1]
	if t.Type != schema.Realtime && (f.HasDefault || f.Computed != "" || len(t.SerialColumns) > serials) {
		t.Fills = append(t.Fills, Fill{Field: f})
	}
	return nil
}

func (t *Table) dropColumn(c *pg.AlterTableCmd) error {
	i, err := t.Find(c.Name)
	if err != nil {
		if c.MissingOk && sqlerr.Code(err) == sqlerr.UndefinedColumn {
			t.notice(`column "` + c.Name + `" of relation "` + t.Schema.Name + `" does not exist, skipping`)
			return nil
		}
		return err
	}
	name := t.Schema.Fields[i].Name
	if t.config.TimeColumn == name {
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot drop column %q because it is the time column of table %q", name, t.Schema.Name)
	}
	if x := t.config.Temporal; x != nil {
		if x.InKey(name) || x.ValidFrom == name || x.ValidTo == name {
			return sqlerr.New(sqlerr.ObjectNotInState,
				"cannot drop column %q because it is part of the key or valid time of temporal table %q", name, t.Schema.Name)
		}
		if x.IsSystemTime(name) {
			return sqlerr.New(sqlerr.ObjectNotInState, "cannot drop column %q because it is part of the system time of table %q", name, t.Schema.Name)
		}
	}
	if err := t.dropGenerated(name, c.Behavior == pg.DropBehavior_DROP_CASCADE); err != nil {
		return err
	}
	t.remove(t.Schema.Index(name))
	return nil
}

// remove drops column i with its constraints and indexes.
func (t *Table) remove(i int) {
	name := t.Schema.Fields[i].Name
	t.Schema.Fields = slices.Delete(t.Schema.Fields, i, i+1)
	t.Schema.Checks = slices.DeleteFunc(t.Schema.Checks, func(k schema.Check) bool { return storedexpr.ReferencesColumn(name, k.Expression) })
	t.dropKeysOn(name)
	t.RemoveFromIndexes(name)
	if u := t.config.Upsert; u != nil {
		delete(u.Strategies, name)
	}
	// The controller refuses to drop a column with erasure digests, but can explain why only if the config is valid.
	in := &t.config.Ingestion
	in.Privacy = slices.DeleteFunc(in.Privacy, func(p schema.Protection) bool { return p.Column == name && len(p.Erased) > 0 })
}

// generatedOrIdentity names the kind of column for an error message.
func generatedOrIdentity(f *schema.Field) string {
	if Generated(f) {
		return "a generated"
	}
	return "an identity"
}

// alterType changes a column's type. It adds a Fill unless the stored values are valid in the new
// type and USING does not transform them.
func (t *Table) alterType(c *pg.AlterTableCmd) error {
	def := c.Def.GetColumnDef()
	def.Colname = c.Name
	return t.column(c, func(f *schema.Field) error {
		next := *f
		if err := t.setType(&next, def); err != nil {
			return err
		}
		was := t.oldField(f)
		switch {
		case slices.ContainsFunc(t.Schema.Fields, func(other schema.Field) bool { return DependsOn(&other, f.Name) }):
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot alter type of a column used by a generated column")
		case f.Type != was.Type || f.TimeDigits() != was.TimeDigits():
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot alter type of column %q twice", f.Name)
		case Generated(f) && def.RawDefault != nil:
			return sqlerr.New("42611", "cannot specify USING when altering type of generated column")
		case IsIdentity(f) && !next.Type.IsInteger():
			return sqlerr.New(sqlerr.InvalidParameter, "identity column type must be smallint, integer, or bigint")
		}
		// This subcommand overrides an earlier one that kept the type and changed only the values. As in
		// PostgreSQL, those values are still computed, so they can make the statement fail.
		for i := range t.Fills {
			if t.Fills[i].Replaces == f.ID {
				t.Fills[i].Field.Name = t.unusedColumnName(t.old.Schema, fmt.Sprint("overridden_", i))
			}
		}
		next.Missing = was.Missing
		convertDefault(&t.Literals, f, &next)
		// Unique and foreign keys compare stored values, so only tables that cannot have them rescale on read.
		stays := pinotconf.CheckField(was, &next) == nil && (t.old.Model().Versioned() || !schema.Rescales(was.Type, next.Type))
		if t.Converts(f.ID) || !stays || def.RawDefault != nil && !t.isIdentityConversion(def.RawDefault, f.Name, next.Type) {
			if err := t.convert(&next, def.RawDefault); err != nil {
				return err
			}
		}
		*f = next
		return nil
	})
}

// convertDefault keeps the constant default of f usable after the column has changed to next. If
// the new type reads the literal differently, the default becomes an expression of the old type,
// which is cast on assignment.
func convertDefault(ctx *fn.Context, f, next *schema.Field) {
	if !f.HasDefault || f.Type.List || f.Type.ID == next.Type.ID {
		return
	}
	_, err := textio.ParseText(ctx, []byte(f.Default), next.Type)
	if err != nil || next.Type.IsText() && !f.Type.IsText() {
		next.Default, next.HasDefault, next.Computed = "", false, sqlquote.Literal(f.Default)+"::"+f.Type.String()
	}
}

// convert adds the Fill that computes the values of column f, which has its new type. using is the
// USING expression, or nil.
func (t *Table) convert(f *schema.Field, using *pg.Node) error {
	if err := t.checkConvertible(f); err != nil {
		return err
	}
	source := sqlquote.Ident(f.Name)
	if using != nil {
		var err error
		if source, err = t.storedText(using, "transform expression"); err != nil {
			return err
		}
		// The new columns exist when the rows are converted, but USING reads only the old ones.
		if name := storedexpr.UnknownColumn(t.old.Schema, source); name != "" {
			return sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name)
		}
	}
	f.Missing = ""
	plain := *f
	plain.Default, plain.HasDefault, plain.Computed, plain.Identity = "", false, "", ""
	t.Fills = append(t.Fills, Fill{Field: plain, Replaces: f.ID, Using: "(" + source + ")::" + withoutLength(f.Type).String()})
	return nil
}

// checkConvertible rejects the type changes that cannot be done by rewriting the rows.
func (t *Table) checkConvertible(f *schema.Field) error {
	switch {
	case t.old.Model() == schema.ModelTemporal:
		// The converted values go into a new column. The earlier row versions of a temporal table
		// would lack that column, so time travel queries would see NULL.
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot change the column type: rewriting a temporal table is not supported").
			WithDetail("The history of column %q cannot be converted.", f.Name).
			WithHint("Choose a type that holds every value of the old type, or add a column of the new type and fill it with UPDATE.")
	case t.Type == schema.Realtime, t.old.Config.TimeColumn == f.Name, slices.Contains(t.old.VersionKey(), f.Name):
		what, hint := "the table's time column or upsert key", "Create a new table from a query that casts the column, then rename the new table."
		if t.Type == schema.Realtime {
			what, hint = "a stream table", "Create a new table with the new type on the same stream, or cast the column in a view."
		}
		return sqlerr.New(sqlerr.FeatureNotSupported, "cannot change the column type: rewriting %s is not supported", what).
			WithDetail("The values of column %q would have to be converted to type %s.", f.Name, f.Type).
			WithHint("%s", hint)
	case slices.ContainsFunc(t.Schema.ForeignKeys, func(k schema.ForeignKey) bool { return slices.Contains(k.Columns, f.Name) }):
		return ConvertedForeignKey()
	}
	return nil
}

// ConvertedForeignKey returns the error for rewriting a column on either side of a foreign key.
func ConvertedForeignKey() error {
	return sqlerr.New(sqlerr.FeatureNotSupported, "cannot change the column type: the column is used by a foreign key").
		WithHint("Drop the foreign key first, and add it again afterwards.")
}

// withoutLength returns a string type without its length. A cast to varchar(n) truncates silently,
// whereas the assignment that follows the cast rejects a value that is too long.
func withoutLength(typ schema.Type) schema.Type {
	switch typ.ID {
	case schema.TypeVarchar, schema.TypeChar:
		typ.ID, typ.Length = schema.TypeText, 0
	case schema.TypeBit, schema.TypeVarbit:
		typ.ID, typ.Length = schema.TypeVarbit, 0
	}
	return typ
}

// isIdentityConversion reports whether an expression is the column itself or a cast of the column to its new
// type, which is what ALTER … TYPE does without USING.
func (t *Table) isIdentityConversion(n *pg.Node, column string, typ schema.Type) bool {
	if c := n.GetTypeCast(); c != nil {
		if to, err := typecheck.TypeOf(c.TypeName, fn.Postgres); err != nil || to != typ {
			return false
		}
		n = c.Arg
	}
	fields := n.GetColumnRef().GetFields()
	if len(fields) != 1 {
		return false
	}
	i, err := t.Schema.Lookup(fields[0].GetString_().GetSval(), false)
	return err == nil && i >= 0 && t.Schema.Fields[i].Name == column
}

// RenameColumn renames a column in the schema and the config.
func (t *Table) RenameColumn(old, now string) error {
	i, err := t.Find(old)
	if err != nil {
		return err
	}
	was, path := t.Schema.Fields[i].Name, t.Schema.Fields[i].Path
	if at := t.Schema.Index(now); at >= 0 && at != i {
		return sqlerr.New(sqlerr.DuplicateColumn, "column %q of relation %q already exists", now, t.Schema.Name)
	}
	if err := pinotconf.RenameColumn(t.Schema, i, now, storedexpr.RenameColumns); err != nil {
		return err
	}
	if t.Schema.PostgresInput && t.Type != schema.Realtime {
		// The old field name is kept only for a stream's producers. Here, files and HTTP requests use the new name, as COPY does.
		t.Schema.Fields[i].Path = path
	}
	if err := t.checkNames(); err != nil {
		return err
	}
	return pinotconf.RenameInTable(t.config, was, now, storedexpr.RenameColumns)
}

// reset restores options to their defaults.
func (t *Table) reset(list []*pg.Node) error {
	for _, n := range list {
		name := optionName(n.GetDefElem())
		var err error
		switch name {
		case "retention", "tiers", "encryption", "encryption_key", "kms_key":
			err = t.setOption(name, "")
		case "sorted_by", "metrics", "unknown_fields", "avro_reader_schema":
			err = t.setOption(name, "")
		case "auto_column_limit", "avro_aliases":
			err = t.setOption(name, "0")
		case "buckets":
			t.config.Buckets = 0
		case "bucket_key":
			t.config.BucketKey = nil
		case "replication":
			t.config.Replication = 0
		case "tenant":
			t.config.ServerTenant, t.config.BrokerTenant = "", ""
			t.config.Placement.ConsumingTag, t.config.Placement.CompletedTag = "", ""
		default:
			if listOptions[name] != "" {
				err = t.setOption(name, "")
			} else if !isStorageParameter(name) {
				err = sqlerr.New(sqlerr.InvalidParameter, "option %q cannot be reset", name)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
