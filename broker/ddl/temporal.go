package ddl

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// MakeTemporal configures a temporal table from its key and valid-time clauses. A nil v changes
// nothing.
func (t *Table) MakeTemporal(v *sql.Versioning) error {
	if v == nil {
		return nil
	}
	if t.UniqueKey() {
		return sqlerr.New(invalidDefinition, "a temporal table cannot have a PRIMARY KEY").At(v.At).
			WithHint("Use KEY (columns) instead. A temporal table can have several rows per key, for different times.")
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
	for _, name := range v.Key {
		found, err := column(name, true)
		if err != nil {
			return err
		}
		key = append(key, found)
	}
	config["keyColumns"] = key
	var err error
	if config["validFrom"], err = column(v.From, true); err != nil {
		return err
	}
	if !v.Forward {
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
