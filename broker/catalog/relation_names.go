package catalog

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// TempSchema is the schema of temporary tables.
const TempSchema = "pg_temp"

// FirstTempOID is the start of the OIDs of temporary relations, above those of all permanent ones.
const FirstTempOID = 3 << 30

// BaseName strips the schema from a relation name as it is stored in the cluster state.
func BaseName(raw string) string {
	_, name := schema.SplitSchema(raw)
	return name
}

// FirstTempID is the start of the object IDs of temporary relations.
var FirstTempID = ObjectID(FirstTempOID)

// QualifiedName converts a relation name from the cluster state to a schema-qualified SQL name,
// quoted where necessary.
func QualifiedName(raw string) string {
	space, name := schema.SplitSchema(raw)
	if space == "" {
		space = schema.PublicSchema
	}
	return pgtype.QuoteIdent(space) + "." + pgtype.QuoteIdent(name)
}

// IsSystemSchema reports whether a schema name is reserved for the system.
func IsSystemSchema(name string) bool {
	return name == "pg_catalog" || name == "information_schema" || name == "system" || strings.HasPrefix(name, "pg_")
}
