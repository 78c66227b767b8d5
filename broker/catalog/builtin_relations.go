package catalog

// Fixed OIDs of schemas and built-in objects.
const (
	oidPgCatalog         = 11
	oidPgToast           = 99
	oidPublic            = 2200
	oidInformationSchema = 13000
	oidSystem            = 14000
	oidOwner             = 10
	oidHeap              = 2
	oidBtree             = 403
	oidHash              = 405
	oidMaintenance       = 5     // database postgres, an alias of the only database
	oidDatabase          = 16384 // clients treat lower OIDs as system databases
	oidPgClass           = 1259
	oidPgProc            = 1255
	oidPgNamespace       = 2615
	firstUserOID         = 16384
)

// schemas lists the built-in schemas.
var schemas = []namespace{
	{name: "pg_catalog", oid: oidPgCatalog}, {name: "public", oid: oidPublic}, {name: "information_schema", oid: oidInformationSchema},
	{name: "system", oid: oidSystem}, {name: "pg_toast", oid: oidPgToast},
}

// tempSpace is the per-session schema of temporary tables.
const tempSpace = "pg_temp"

func schemaOID(name string) (uint32, bool) {
	for _, s := range schemas {
		if s.name == name {
			return s.oid, true
		}
	}
	return 0, false
}
