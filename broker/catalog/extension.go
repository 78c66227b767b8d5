package catalog

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/security/access"
)

// The system schema and its relations appear as members of a built-in extension, so that pg_dump
// skips them.
const (
	oidPgExtension = 3079
	oidExtension   = 13999
)

type extension struct{ name, version, comment string }

var (
	systemExtension     = extension{"alluvium", "1.0", "the tables of the system schema"}
	availableExtensions = []extension{systemExtension, {"uuid-ossp", "1.1", "uuid_generate_v4, which is built in"}}
)

func extensionRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "extname", "extnamespace", "extversion")
	r.Add(oidExtension, systemExtension.name, oidSystem, systemExtension.version)
	return r.Done(map[string]any{"extowner": oidOwner, "extrelocatable": false})
}

func availableExtensionRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "name", "default_version", "installed_version", "comment")
	for _, x := range availableExtensions {
		r.Add(x.name, x.version, ifKnown(x == systemExtension, x.version), x.comment)
	}
	return r.Done(nil)
}

func extensionVersionRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "name", "version", "installed", "comment")
	for _, x := range availableExtensions {
		r.Add(x.name, x.version, x == systemExtension, x.comment)
	}
	return r.Done(map[string]any{"superuser": false, "trusted": true, "relocatable": false})
}

// extensionParts adds the pg_depend rows of the extension's members.
func (s *snapshot) extensionParts(r *rowset) {
	r.Add(oidPgNamespace, oidSystem, oidPgExtension, oidExtension, 0, "e")
	if e := s.exact[clusterstate.QueryLogTable]; e != nil {
		r.Add(oidPgClass, e.oid, oidPgExtension, oidExtension, 0, "e")
	}
	for _, d := range s.defs {
		if d.Schema == "system" {
			r.Add(oidPgClass, d.OID, oidPgExtension, oidExtension, 0, "e")
		}
	}
}

// initialPrivilegeRows reports the privileges on the query log as those that the extension came with.
// Otherwise pg_dump would emit a GRANT on a table that it does not dump.
func initialPrivilegeRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "objoid", "classoid", "objsubid", "privtype", "initprivs")
	if e := s.exact[clusterstate.QueryLogTable]; e != nil {
		acl := s.aclOf(e)
		r.Add(e.oid, oidPgClass, 0, "e", s.aclItems(&acl, access.Table, 0))
	}
	return r.Done(nil)
}
