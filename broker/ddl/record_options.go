package ddl

import (
	"strconv"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// setUnknownFields selects the column that stores unmatched record fields, or none if name is "".
func (t *Table) setUnknownFields(name string) error {
	if old := t.Schema.UnknownFieldsColumn(); old >= 0 {
		t.Schema.Fields[old].Path = ""
	}
	if name == "" {
		return nil
	}
	i, err := t.Find(name)
	if err == nil {
		t.Schema.Fields[i].Path = schema.UnknownFieldsPath
	}
	return err
}

func (t *Table) setAutoColumnLimit(value string) error {
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 {
		return badOption("auto_column_limit", value, "a number of columns")
	}
	t.config.AutoColumns = n
	return nil
}

func (t *Table) setAvroAliases(value string) error {
	on, err := strconv.ParseBool(value)
	if err != nil {
		return badOption("avro_aliases", value, "true or false")
	}
	t.config.Ingestion.Avro.WriterAliases = on
	return nil
}
