package ddl

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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

// nextTimeFormat matches the start of each pair in the option time_formats. A comma alone does not end
// a pair, because date patterns can contain commas.
var nextTimeFormat = regexp.MustCompile(`(?:^|,)([^,=]+)=`)

// setTimeFormats declares how records write the values of date and timestamp columns.
func (t *Table) setTimeFormats(list string) error {
	pairs, texts := nextTimeFormat.FindAllStringSubmatch(list, -1), nextTimeFormat.Split(list, -1)
	if len(pairs) == 0 || texts[0] != "" {
		return badOption("time_formats", list, "a list of column = format pairs")
	}
	for k, pair := range pairs {
		i, err := t.Find(strings.TrimSpace(pair[1]))
		if err != nil {
			return err
		}
		f := &t.Schema.Fields[i]
		if !f.Type.Elem().IsTime() {
			return sqlerr.New(sqlerr.DatatypeMismatch, "column %q of type %s cannot have a time format", f.Name, f.Type).
				WithHint("Only dates and timestamps can. For a time column that holds integers, use the option time_format.")
		}
		if f.Format, err = schema.ParseTimeFormat(strings.TrimSpace(texts[k+1])); err != nil {
			return sqlerr.New(sqlerr.InvalidParameter, "invalid value for option %q: %w", "time_formats", err)
		}
	}
	return nil
}
