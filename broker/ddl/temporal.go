package ddl

import (
	"cmp"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// temporalPrimaryKey applies the PRIMARY KEY constraint of a temporal table. It is the SQL
// standard's equivalent of Alluvium's KEY clause.
func (t *Table) temporalPrimaryKey(c *pg.Constraint, f *schema.Field) (err error) {
	v, names, loc := t.Versioning, c.Keys, int(c.Location)
	period := cmp.Or(v.Period, "valid_time")
	switch {
	case len(v.Key)+len(t.temporalKey) > 0:
		return sqlerr.New(invalidDefinition, "a temporal table can have only one KEY or PRIMARY KEY").At(loc)
	case c.WithoutOverlaps:
		last := len(names) - 1
		if name := names[last].GetString_().GetSval(); v.From == "" || name != period {
			return sqlerr.New(sqlerr.UndefinedObject, "period %q does not exist", name).At(loc)
		}
		names = names[:last]
	case v.From != "":
		return sqlerr.New(invalidDefinition, "the PRIMARY KEY of a table with valid time must end with %s WITHOUT OVERLAPS", period).At(loc).
			WithDetail("A temporal table can have several rows per key, for different times.")
	}
	if err := t.checkNotRelation(c.Conname); err != nil {
		return err
	}
	t.Schema.PrimaryKeyName = c.Conname
	t.temporalKey, err = t.keyFields(names, f, "a primary key", loc)
	return err
}

// TemporalPrimaryKey returns the columns that the catalog shows as the primary key of a temporal table.
// They identify a row among the table's current rows.
func TemporalPrimaryKey(t *schema.Temporal) []string {
	if t.SystemOnly() {
		return t.Key
	}
	return append(slices.Clip(t.Key), t.ValidFrom)
}

// makeTemporal configures a temporal table from t.Versioning, if that is set.
func (t *Table) makeTemporal() error {
	v := t.Versioning
	switch {
	case v == nil:
		return nil
	case len(v.Key)+len(t.temporalKey) == 0:
		return sqlerr.New(sqlerr.FeatureNotSupported, "a temporal table requires KEY (columns) or a PRIMARY KEY").At(v.At).
			WithHint("Declare the columns that identify a row across its versions.")
	case t.Schema.Index(v.Period) >= 0:
		return sqlerr.New(sqlerr.DuplicateColumn, "period %q has the same name as a column", v.Period).At(v.At)
	case v.Implicit:
		t.notice("a table with a period is always system-versioned: updated and deleted rows remain in its history")
	}
	column := func(name string, needed bool) (string, error) {
		i, err := t.Find(name)
		if err != nil {
			return "", err
		}
		f := &t.Schema.Fields[i]
		f.NotNull = f.NotNull || needed
		return f.Name, nil
	}
	config := &schema.Temporal{Forward: v.Forward, PeriodName: v.Period}
	for _, name := range slices.Concat(v.Key, t.temporalKey) {
		found, err := column(name, true)
		if err != nil {
			return err
		}
		if slices.Contains(t.unpadded, found) {
			return sqlerr.New(sqlerr.FeatureNotSupported, "type bpchar requires a length when used in the key of a temporal table").
				WithDetail("Column %q would be stored as varchar, in which trailing spaces are significant.", found).WithHint("Use char(n) or text.")
		}
		config.Key = append(config.Key, found)
	}
	var err error
	if v.From != "" {
		if config.ValidFrom, err = column(v.From, true); err != nil {
			return err
		}
	}
	if v.To != "" {
		if config.ValidTo, err = column(v.To, false); err != nil {
			return err
		}
	}
	if v.RowStart != "" {
		if config.RowStart, err = t.systemTimeColumn(v.RowStart, "NULL"); err != nil {
			return err
		}
		if config.RowEnd, err = t.systemTimeColumn(v.RowEnd, "'infinity'"); err != nil {
			return err
		}
	}
	t.config.Temporal = config
	if err := t.PartitionBy(v.PartitionBy); err != nil {
		return err
	}
	return t.Retain(v.Retain)
}

// AddVersioning makes a table with a primary key temporal, or gives a system-versioned table the period
// in v. It returns the definition with which the caller must write the existing rows again.
func (t *Table) AddVersioning(v sql.Versioning) (*schema.Table, error) {
	old := t.config.Temporal
	switch {
	case old != nil && !old.SystemOnly():
		return nil, sqlerr.Unsupported("more than one period in a table")
	case t.old.Source().HasStream():
		return nil, sqlerr.Unsupported("adding system versioning or a period to a table with a stream").WithHint("Create a temporal table on the same stream.")
	case t.config.Upsert != nil || t.config.Dedup != nil:
		return nil, sqlerr.Unsupported("adding system versioning or a period to an upsert or dedup table").
			WithHint("Create a temporal table, and copy the rows with INSERT … SELECT.")
	case old != nil:
		v.Key = old.Key
	case t.config.UniqueKey:
		v.Key, v.Implicit = t.Schema.PrimaryKey, v.From != ""
	}
	t.Versioning, t.Schema.PrimaryKey, t.config.UniqueKey = &v, nil, false
	for i := range t.Schema.Fields {
		t.Schema.Fields[i].Missing = ""
	}
	if err := t.makeTemporal(); err != nil {
		return nil, err
	}
	if added := t.config.Temporal; old != nil {
		old.PeriodName, old.ValidFrom, old.ValidTo = added.PeriodName, added.ValidFrom, added.ValidTo
		t.config.Temporal = old
	}
	if v.From != "" {
		t.notice("the primary key now includes the period: a key can have several rows whose periods do not overlap")
	}
	if err := pinotconf.Validate(t.config, t.Schema); err != nil {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "%s", InSQLTerms(err.Error()))
	}
	columns := t.Schema.Clone()
	columns.Version++
	return schema.NewTable(t.old.ID, t.old.Version, t.old.Name, t.Type, columns, t.config), t.checkComputedOnRead()
}

// systemTimeColumn makes a ROW START or ROW END column a generated column that stores a placeholder,
// because the commit timestamp is unknown while a row is written. It returns the column's name.
func (t *Table) systemTimeColumn(name, placeholder string) (string, error) {
	i, err := t.Find(name)
	if err != nil {
		return "", err
	}
	f := &t.Schema.Fields[i]
	if f.Type != schema.Timestamp && f.Type != schema.TimestampTZ || f.RoundsTimes() || f.HasDefault || f.Computed != "" {
		return "", sqlerr.New(invalidDefinition, "system-time column %q must be a timestamp with microsecond precision and without a default", name)
	}
	f.Identity, f.Computed, f.NotNull = generated, placeholder+"::"+f.Type.String(), false
	return f.Name, nil
}

// checkSystemTimeChecks rejects CHECK constraints on ROW START and ROW END columns.
func (t *Table) checkSystemTimeChecks() error {
	config := t.config.Temporal
	if config == nil || config.RowStart == "" {
		return nil
	}
	for _, name := range []string{config.RowStart, config.RowEnd} {
		for _, c := range t.Schema.Checks {
			if storedexpr.ReferencesColumn(name, c.Expression) {
				return sqlerr.Unsupported("a CHECK constraint on system-time column " + name)
			}
		}
	}
	return nil
}

// checkComputedOnRead rejects user-defined functions in the generated columns that a temporal table
// computes at query time. Replacing such a function would change the results of queries on the
// table's history.
func (t *Table) checkComputedOnRead() error {
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if !t.computedOnRead(f) {
			continue
		}
		var tree sql.Builder
		value, err := tree.Expression(f.Computed)
		if err != nil {
			return err
		}
		q := sql.Select{Columns: []*pg.Node{value}, From: sql.From(sql.Table("", "t", ""))}
		opt := plan.Options{Catalog: plan.OneTable{Table: &schema.Table{Schema: t.Schema}}, Dialect: fn.Postgres}
		_, err = sqlbind.Statement(&t.Literals, tree.Statement(q.Node()), opt)
		if sqlerr.Code(err) == sqlerr.UndefinedFunction {
			// The catalog used above has no user-defined functions, so this error means that the
			// expression calls a function that is not built in. Other binding errors are ignored
			// here, because the session reports them later.
			return sqlerr.New(sqlerr.FeatureNotSupported,
				"generated column %q cannot call user-defined or unknown functions because it depends on valid time", f.Name)
		}
	}
	return nil
}

// computedOnRead reports whether a temporal table computes column f at query time.
func (t *Table) computedOnRead(f *schema.Field) bool {
	return storedexpr.ComputedOnRead(t.config.Temporal, f)
}

// PartitionBy sets the partitioning of a temporal table; nil changes nothing.
func (t *Table) PartitionBy(terms []sql.PartitionTerm) error {
	config := t.config.Temporal
	if terms == nil || config == nil {
		return nil
	}
	var list []schema.PartitionTerm
	for _, term := range terms {
		i, err := t.Find(term.Column)
		if err != nil {
			return err
		}
		out := schema.PartitionTerm{Column: t.Schema.Fields[i].Name}
		if term.Unit != "" {
			unit, ok := schema.ParseGranularity(term.Unit)
			if !ok {
				return sqlerr.New(invalidDefinition, "invalid time unit %s in PARTITION BY", term.Unit).
					WithHint("Valid units are hour, day, week, month, quarter and year.").At(term.At)
			}
			out.Unit = unit
		}
		list = append(list, out)
	}
	config.PartitionBy = list
	return nil
}

// Retain sets the history retention of a temporal table.
func (t *Table) Retain(r sql.Retention) error {
	config := t.config.Temporal
	if config == nil {
		return sqlerr.New(sqlerr.WrongObjectType, "cannot use RETAIN because %q is not a temporal table", t.Schema.Name).
			WithHint("Use the retention option to set how long other tables retain rows.")
	}
	for setting, text := range map[*schema.Period]*string{&config.RetainSystem: r.System, &config.RetainValid: r.Valid} {
		if text == nil {
			continue
		}
		period, err := schema.ReadPeriod(*text)
		if err != nil {
			return sqlerr.New(sqlerr.InvalidParameter, "RETAIN: %w", err)
		}
		*setting = period
	}
	return nil
}
