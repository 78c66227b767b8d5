package ddl

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// SerialColumn is a serial or identity column whose sequence must still be created.
type SerialColumn struct {
	Column  string
	Type    schema.Type
	Options []*pg.Node
	// Like, if not nil, is the table whose column of the same name has a sequence to take the
	// options from.
	Like *pg.RangeVar
	// Sequence is the name under which the sequence will be stored in the cluster state.
	Sequence string
}

// SequenceChange holds options of ALTER SEQUENCE for the sequence of an identity column.
type SequenceChange struct {
	Column  string
	Options []*pg.Node
}

// addSerial marks f as needing a sequence. SetSequence links the two once the sequence has a name.
func (t *Table) addSerial(f *schema.Field, options []*pg.Node) error {
	if !f.Type.IsInteger() {
		return sqlerr.New(sqlerr.InvalidParameter, "identity column type must be smallint, integer, or bigint")
	}
	if f.HasDefault || f.Computed != "" {
		return sqlerr.New(sqlerr.SyntaxError, "both default and identity specified for column %q of table %q", f.Name, t.Schema.Name)
	}
	f.NotNull = true
	t.SerialColumns = append(t.SerialColumns, SerialColumn{Column: f.Name, Type: f.Type, Options: options})
	return nil
}

// SetSequence sets a column's default to nextval of a sequence, given by its SQL name.
func (t *Table) SetSequence(column, sequence string) {
	// A later subcommand of the same ALTER TABLE may have set another default for new rows.
	next := pgname.Nextval(sequence)
	if f := &t.Schema.Fields[t.Schema.Index(column)]; !f.HasDefault && f.Computed == "" {
		f.Computed = next
	}
	for i := range t.Fills {
		if x := &t.Fills[i]; x.Field.Name == column && x.Replaces == 0 {
			x.Field.Computed = next
		}
	}
}

// RenameSequences replaces the name of each sequence in the table's defaults and CHECK constraints
// by the result of rename.
func (t *Table) RenameSequences(rename func(name string) (string, error)) (err error) {
	var texts []*string
	for i := range t.Schema.Fields {
		texts = append(texts, &t.Schema.Fields[i].Computed)
	}
	for i := range t.Schema.Checks {
		texts = append(texts, &t.Schema.Checks[i].Expression)
	}
	for _, text := range texts {
		if *text == "" {
			continue
		}
		if *text, err = storedexpr.BindSequences(*text, rename); err != nil {
			return err
		}
	}
	return nil
}

var identities = map[string]string{"a": "always", "d": "default"}
