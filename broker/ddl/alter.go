package ddl

import (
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

// Alter applies one ALTER TABLE subcommand.
func (t *Table) Alter(c *pg.AlterTableCmd) error {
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
			if !f.NotNull {
				f.NotNull = true
				t.requireNotNull(f)
			}
			return nil
		})
	case pg.AlterTableType_AT_DropNotNull:
		return t.column(c, func(f *schema.Field) error {
			if f.Identity != "" && !Generated(f) {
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
		return t.addConstraint(c.Def.GetConstraint())
	case pg.AlterTableType_AT_ValidateConstraint:
		for _, k := range t.Schema.Checks {
			if k.Name == c.Name {
				t.requireCheck(k)
				return nil
			}
		}
		if t.Foreign(c.Name) != nil { // nothing to do, because foreign keys are always validated when they are added
			return nil
		}
		return sqlerr.New(sqlerr.UndefinedObject, "constraint %q of relation %q does not exist", c.Name, t.Schema.Name)
	case pg.AlterTableType_AT_DropConstraint:
		if t.dropConstraint(c.Name) {
			return nil
		}
		if c.MissingOk {
			t.notice(`constraint "` + c.Name + `" of relation "` + t.Schema.Name + `" does not exist, skipping`)
			return nil
		}
		// Without IF EXISTS, the client expects the constraint to exist, so it may use a former name.
		if key := schema.PrimaryKeyName(t.Schema.Name); len(t.Schema.PrimaryKey) > 0 && t.mayNamePrimaryKey(c.Name) && t.dropConstraint(key) {
			t.notice(`assuming that "` + c.Name + `" refers to primary key "` + key + `"`)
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

// Validation is a constraint that existing rows must satisfy before a change is applied. If neither
// Check nor NotNull is set, the table must be empty.
type Validation struct {
	Check   string // an expression that must not be false
	NotNull string // a column that must not be NULL
	Err     error  // returned if a row violates the constraint
}

// requireCheck schedules a CHECK constraint to be validated against existing rows before the ALTER
// TABLE is applied. A constraint on a new or retyped column is validated afterward instead (see
// Rechecks).
func (t *Table) requireCheck(k schema.Check) {
	if !t.usesChangedColumn(k) {
		t.Validations = append(t.Validations, t.validationOf(k))
	}
}

func (t *Table) usesChangedColumn(k schema.Check) bool {
	return slices.ContainsFunc(t.changed, func(column string) bool { return storedexpr.ReferencesColumn(column, k.Expression) })
}

func (t *Table) validationOf(k schema.Check) Validation {
	return Validation{Check: k.Expression, Err: sqlerr.New(sqlerr.CheckViolation,
		"check constraint %q of relation %q is violated by some row", k.Name, t.Schema.Name)}
}

// Rechecks returns the CHECK constraints that must be validated after the ALTER TABLE is applied,
// because they reference a column that is new or whose type has changed.
func (t *Table) Rechecks() (proofs []Validation) {
	for _, k := range t.Schema.Checks {
		if t.usesChangedColumn(k) {
			proofs = append(proofs, t.validationOf(k))
		}
	}
	return proofs
}

// addConstraint adds a table constraint. A CHECK is validated against existing rows unless it is
// NOT VALID.
func (t *Table) addConstraint(c *pg.Constraint) error {
	before := len(t.Schema.Checks)
	if err := t.constraint(c, nil); err != nil {
		return err
	}
	if len(t.Schema.Checks) > before && !c.SkipValidation {
		t.requireCheck(t.Schema.Checks[before])
	}
	return t.checkRules()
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
	for _, n := range c.Def.GetList().GetItems() {
		d := n.GetDefElem()
		if d.Defname != "generated" {
			return sqlerr.Unsupported("changing the sequence of an identity column").WithHint("Use ALTER SEQUENCE instead.")
		}
		f.Identity = identities[string(d.Arg.GetInteger().GetIval())]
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
	checks := len(t.Schema.Checks)
	if err := t.Add(def); err != nil {
		return err
	}
	t.changed = append(t.changed, def.Colname)
	for _, k := range t.Schema.Checks[checks:] {
		t.requireCheck(k)
	}
	if err := t.checkNames(); err != nil {
		return err
	}
	if err := t.checkGenerated(); err != nil {
		return err
	}
	if t.Type == schema.Realtime { // stream tables cannot be backfilled
		return t.checkRules()
	}
	switch f := &t.Schema.Fields[len(t.Schema.Fields)-1]; {
	case f.HasDefault || f.Computed != "" || len(t.SerialColumns) > 0 && t.SerialColumns[len(t.SerialColumns)-1].Column == f.Name:
		t.Backfill = append(t.Backfill, f.Name)
	case f.NotNull:
		t.Validations = append(t.Validations, Validation{Err: sqlerr.New(sqlerr.NotNullViolation,
			"column %q of relation %q contains null values", f.Name, t.Schema.Name)})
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
	if t.section("segmentsConfig")["timeColumnName"] == name {
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot drop column %q because it is the time column of table %q", name, t.Schema.Name)
	}
	if x, _ := t.config["temporalConfig"].(map[string]any); x != nil {
		if key, _ := x["keyColumns"].([]any); slices.Contains(key, any(name)) || x["validFrom"] == name || x["validTo"] == name {
			return sqlerr.New(sqlerr.ObjectNotInState,
				"cannot drop column %q because it is part of the key or valid time of temporal table %q", name, t.Schema.Name)
		}
		if x["rowStartColumn"] == name || x["rowEndColumn"] == name {
			return sqlerr.New(sqlerr.ObjectNotInState, "cannot drop column %q because it is part of the system time of table %q", name, t.Schema.Name)
		}
	}
	if len(t.Schema.Fields) == 1 {
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot drop column %q because it is the only column of table %q", name, t.Schema.Name)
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
	upsert, _ := t.config["upsertConfig"].(map[string]any)
	strategies, _ := upsert["partialUpsertStrategies"].(map[string]any)
	delete(strategies, name)
}

// generatedOrIdentity names the kind of column for an error message.
func generatedOrIdentity(f *schema.Field) string {
	if Generated(f) {
		return "a generated"
	}
	return "an identity"
}

// alterType changes a column's type. It schedules a rewrite unless the types are compatible and
// USING does not transform the values.
func (t *Table) alterType(c *pg.AlterTableCmd) error {
	def := c.Def.GetColumnDef()
	return t.column(c, func(f *schema.Field) error {
		def.Colname = c.Name
		if slices.ContainsFunc(t.Schema.Fields, func(other schema.Field) bool { return DependsOn(&other, f.Name) }) {
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot alter type of a column used by a generated column")
		}
		next := *f
		if err := t.setType(&next, def); err != nil {
			return err
		}
		if next.Type.ID != f.Type.ID || def.RawDefault != nil {
			t.changed = append(t.changed, f.Name)
		}
		err := pinotconf.CheckField(f, &next)
		if err == nil && (def.RawDefault == nil || t.isIdentityConversion(def.RawDefault, f.Name, next.Type)) {
			*f = next
			return nil
		}
		if t.config["temporalConfig"] != nil {
			// This type change requires converting the values into a new column. The earlier row
			// versions of a temporal table would lack that column, so time travel queries would see
			// NULL.
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot change the column type: rewriting a temporal table is not supported").
				WithDetail("The history of column %q cannot be converted.", f.Name).
				WithHint("Add a column of the new type and fill it with UPDATE.")
		}
		if t.Type == schema.Realtime || t.section("segmentsConfig")["timeColumnName"] == f.Name {
			what := "the table's time column"
			if t.Type == schema.Realtime {
				what = "a stream table"
			}
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot change the column type: rewriting %s is not supported", what).
				WithDetail("The values of column %q would have to be converted to type %s.", f.Name, next.Type).
				WithHint("Create a new table from a query that casts the column, then rename the new table.")
		}
		if t.isKeyColumn(f.Name) {
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot change the column type: the column is used by a key or a unique index").
				WithHint("Drop the constraint first, and add it again afterwards.")
		}
		return t.rewrite(f, &next, def.RawDefault)
	})
}

// Rewrite is a column type change that must convert the existing rows. A temporary column named
// Next is added and backfilled, and then replaces the column named Column.
type Rewrite struct {
	Column, Next string
	Using        string // SQL expression over the old columns
}

func (t *Table) rewrite(f, next *schema.Field, using *pg.Node) error {
	x, source := Rewrite{Column: f.Name, Next: f.Name + "__next"}, sqlquote.Ident(f.Name)
	for slices.ContainsFunc(t.Schema.Fields, func(other schema.Field) bool { return strings.EqualFold(other.Name, x.Next) }) {
		x.Next += "_"
	}
	if using != nil {
		var err error
		if source, err = t.storedText(using, "transform expression"); err != nil {
			return err
		}
	}
	x.Using = "(" + source + ")::" + withoutLength(next.Type).String()
	if next.Type != f.Type || next.TimeDigits() != f.TimeDigits() {
		t.changed = append(t.changed, f.Name)
	}
	if next.HasDefault {
		if _, err := textio.ParseText(&fn.Context{}, []byte(next.Default), next.Type); err != nil {
			return sqlerr.New(sqlerr.DatatypeMismatch, "default for column %q cannot be cast automatically to type %s", f.Name, next.Type)
		}
	}
	next.ID, next.Name = 0, x.Next
	t.Rewrites = append(t.Rewrites, x)
	t.Schema.Fields = slices.Insert(t.Schema.Fields, t.Schema.Index(f.Name)+1, *next)
	return t.checkNames()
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

// Replace completes a column type change after the backfill: it drops the old column and gives its
// name to the new column.
func (t *Table) Replace(x Rewrite) {
	i := t.Schema.Index(x.Column)
	t.Schema.Fields = slices.Delete(t.Schema.Fields, i, i+1)
	t.Schema.Fields[t.Schema.Index(x.Next)].Name = x.Column
	t.Renamed[x.Column] = x.Next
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
	was := t.Schema.Fields[i].Name
	if at := t.Schema.Index(now); at >= 0 && at != i {
		return sqlerr.New(sqlerr.DuplicateColumn, "column %q of relation %q already exists", now, t.Schema.Name)
	}
	if err := pinotconf.RenameColumn(t.Schema, i, now, storedexpr.RenameColumns); err != nil {
		return err
	}
	if err := t.checkNames(); err != nil {
		return err
	}
	t.Renamed[now] = was
	return t.editConfig(func(doc []byte) ([]byte, error) {
		return pinotconf.RenameInConfig(doc, was, now, storedexpr.RenameColumns)
	})
}

// reset restores options to their defaults.
func (t *Table) reset(list []*pg.Node) error {
	for _, n := range list {
		name := optionName(n.GetDefElem())
		var err error
		switch name {
		case "retention", "tiers", "encryption", "encryption_key", "kms_key":
			err = t.setOption(name, "")
		case "unknown_fields", "avro_reader_schema":
			err = t.setOption(name, "")
		case "auto_column_limit", "avro_aliases":
			err = t.setOption(name, "0")
		case "replication":
			delete(t.section("segmentsConfig"), "replication")
		case "tenant":
			delete(t.config, "tenants")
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
