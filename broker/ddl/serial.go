package ddl

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// SerialColumn is a serial or identity column whose sequence must still be created.
type SerialColumn struct {
	Column  string
	Type    schema.Type
	Options []*pg.Node
	// Sequence is the name under which the sequence will be stored in the cluster state.
	Sequence string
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
	f := &t.Schema.Fields[t.Schema.Index(column)]
	f.Computed = "nextval(" + sqlquote.Literal(sequence) + "::regclass)"
}

var identities = map[string]string{"a": "always", "d": "default"}
