package catalog

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// TempSchema is the schema of temporary tables.
const TempSchema = "pg_temp"

// FirstTempOID is where the object ids of temporary tables begin, above those of tables.
const FirstTempOID = 3 << 30

func BaseName(raw string) string {
	_, name := schema.SplitSchema(raw)
	return name
}

// FirstTempID is where the ids of what only a session has begin.
var FirstTempID = ObjectID(FirstTempOID)

// QualifiedName writes a raw name with its schema, quoted where SQL needs it.
func QualifiedName(raw string) string {
	space, name := schema.SplitSchema(raw)
	if space == "" {
		space = schema.PublicSchema
	}
	return fn.QuoteIdent(space) + "." + fn.QuoteIdent(name)
}

func IsSystemSchema(name string) bool {
	return name == "pg_catalog" || name == "information_schema" || name == "system" || strings.HasPrefix(name, "pg_")
}
