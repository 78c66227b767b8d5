package authz

import (
	"bytes"
	"encoding/json"

	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// Every node decodes definitions and parses the SQL in them, mostly outside any statement and its limits.
// These limits therefore apply to the definitions of users other than administrators.
const (
	// maxDefinitionBytes is the estimated memory of one definition once it is parsed.
	maxDefinitionBytes = 16 << 20
	// maxColumns is PostgreSQL's limit.
	maxColumns = 1600
	// maxOptionBytes is the text of the table options in one statement.
	maxOptionBytes = 1 << 20
)

// CheckTableSize limits a table while a statement builds its definition. That work precedes the check of
// privileges, and parts of it take quadratic time. It fails with SQLSTATE 54000 or 54011.
func (az *Checker) CheckTableSize(columns, optionBytes int) error {
	if err := checkTableSize(columns, optionBytes); err != nil && !az.Privileges().Can(access.Administer) {
		return err
	}
	return nil
}

func checkTableSize(columns, optionBytes int) error {
	if columns > maxColumns {
		return sqlerr.New("54011", "tables and indexes can have at most %d columns", maxColumns)
	}
	if optionBytes > maxOptionBytes {
		return sqlerr.New("54000", "the table options are longer than %d bytes", maxOptionBytes)
	}
	return nil
}

// definitionSize measures a DDL command. It treats every string as SQL, so that it covers a new kind of
// stored expression without a change.
type definitionSize struct {
	bytes int64
	slow  bool
}

func (s *definitionSize) addText(text string) {
	s.bytes += sql.ParseBytes(text)
	s.slow = s.slow || sql.MayParseSlowly(text)
}

func (s *definitionSize) addJSON(doc []byte) {
	const tokenBytes = 64
	for dec := json.NewDecoder(bytes.NewReader(doc)); s.bytes <= maxDefinitionBytes; s.bytes += tokenBytes {
		dec.UseNumber() // a number out of range must not end the scan
		token, err := dec.Token()
		if err != nil {
			break
		}
		if text, ok := token.(string); ok {
			s.addText(text)
		}
	}
	s.bytes += int64(len(doc))
}

// checkDefinitionSize fails with SQLSTATE 54000, 54001 or 54011 if cmd exceeds the limits.
func checkDefinitionSize(cmd *pb.Command) error {
	columns := len(cmd.GetCreateTable().GetTable().GetSchema().GetColumns()) + len(cmd.GetChangeTable().GetSchema().GetColumns())
	if err := checkTableSize(columns, 0); err != nil {
		return err
	}
	var size definitionSize
	return protorange.Range(cmd.ProtoReflect(), func(path protopath.Values) error {
		switch v := path.Index(-1).Value.Interface().(type) {
		case string:
			size.addText(v)
		case []byte:
			size.addJSON(v)
		}
		if size.slow {
			return sqlerr.New(sqlerr.StatementTooComplex, "the definition is too complex to parse")
		}
		if size.bytes > maxDefinitionBytes {
			return sqlerr.New("54000", "the definition is too large: it would take more than %s of memory", resource.Bytes(maxDefinitionBytes)).
				WithHint("Shorten its SQL, or split it into several objects.")
		}
		return nil
	})
}
