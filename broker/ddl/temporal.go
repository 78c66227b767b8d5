package ddl

import (
	"cmp"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// temporalPrimaryKey applies the PRIMARY KEY of a temporal table, which is the standard's spelling
// of KEY.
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
	t.temporalKey, err = t.keyFields(names, f, "a primary key", loc)
	return err
}

// makeTemporal configures a temporal table from t.Versioning, if that is set.
func (t *Table) makeTemporal() error {
	v := t.Versioning
	switch {
	case v == nil:
		return nil
	case len(v.Key)+len(t.temporalKey) == 0:
		return sqlerr.New(sqlerr.SyntaxError, "a temporal table requires KEY (columns) or a PRIMARY KEY").At(v.At)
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
	config, key := map[string]any{"mode": "PERIOD"}, []any{}
	if v.Forward {
		config["mode"] = "FORWARD"
	}
	for _, name := range slices.Concat(v.Key, t.temporalKey) {
		found, err := column(name, true)
		if err != nil {
			return err
		}
		key = append(key, found)
	}
	config["keyColumns"] = key
	var err error
	if v.Period != "" {
		config["periodName"] = v.Period
	}
	if v.From == "" {
		config["mode"] = "SYSTEM"
	} else if config["validFrom"], err = column(v.From, true); err != nil {
		return err
	}
	if v.To != "" {
		if config["validTo"], err = column(v.To, false); err != nil {
			return err
		}
	}
	t.config["temporalConfig"] = config
	if err := t.PartitionBy(v.PartitionBy); err != nil {
		return err
	}
	return t.Retain(v.Retain)
}

// PartitionBy sets the partitioning of a temporal table; nil changes nothing.
func (t *Table) PartitionBy(terms []sql.PartitionTerm) error {
	config, _ := t.config["temporalConfig"].(map[string]any)
	if terms == nil || config == nil {
		return nil
	}
	var list []any
	for _, term := range terms {
		i, err := t.Find(term.Column)
		if err != nil {
			return err
		}
		out := map[string]any{"column": t.Schema.Fields[i].Name}
		if term.Unit != "" {
			unit, ok := schema.ParseGranularity(term.Unit)
			if !ok {
				return sqlerr.New(invalidDefinition, "invalid time unit %s in PARTITION BY", term.Unit).WithHint("Valid units are hour, day, week, month, quarter and year.").At(term.At)
			}
			out["granularity"] = unit.String()
		}
		list = append(list, out)
	}
	if delete(config, "partitionBy"); list != nil {
		config["partitionBy"] = list
	}
	return nil
}

// Retain sets the history retention of a temporal table.
func (t *Table) Retain(r sql.Retention) error {
	config, _ := t.config["temporalConfig"].(map[string]any)
	if config == nil {
		return sqlerr.New(sqlerr.WrongObjectType, "cannot use RETAIN because %q is not a temporal table", t.Schema.Name).WithHint("Use the retention option to set how long other tables retain rows.")
	}
	for name, period := range map[string]*string{"retainSystemTime": r.System, "retainValidTime": r.Valid} {
		if period == nil {
			continue
		}
		if _, err := schema.ReadPeriod(*period); err != nil {
			return sqlerr.New(sqlerr.InvalidParameter, "RETAIN: %w", err)
		}
		if delete(config, name); *period != "" {
			config[name] = *period
		}
	}
	return nil
}
