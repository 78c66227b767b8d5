package catalog

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/security/access"
)

// tableRelations maps catalog relations to the functions that build their rows, for the relations
// whose contents change only with DDL. A relation that is not here, in liveRelations or in
// filteredRelations must be in emptyRelations.
var tableRelations = map[string]func(*Catalog, *snapshot, *relationDef) *column.Batch{
	"pg_catalog.pg_type":            typeRows,
	"pg_catalog.pg_range":           rangeRows,
	"pg_catalog.pg_proc":            procRows,
	"pg_catalog.pg_aggregate":       aggregateRows,
	"pg_catalog.pg_operator":        operatorRows,
	"pg_catalog.pg_cast":            castRows,
	"pg_catalog.pg_namespace":       namespaceRows,
	"pg_catalog.pg_class":           classRows,
	"pg_catalog.pg_attribute":       attributeRows,
	"pg_catalog.pg_index":           indexRows,
	"pg_catalog.pg_constraint":      constraintRows,
	"pg_catalog.pg_description":     descriptionRows,
	"pg_catalog.pg_depend":          dependRows,
	"pg_catalog.pg_shdepend":        roleDependencyRows,
	"pg_catalog.pg_rewrite":         rewriteRows,
	"pg_catalog.pg_extension":       extensionRows,
	"pg_catalog.pg_init_privs":      initialPrivilegeRows,
	"pg_catalog.pg_am":              amRows,
	"pg_catalog.pg_language":        languageRows,
	"pg_catalog.pg_collation":       collationRows,
	"pg_catalog.pg_tablespace":      tablespaceRows,
	"pg_catalog.pg_database":        databaseRows,
	"pg_catalog.pg_tables":          pgTablesRows,
	"pg_catalog.pg_indexes":         pgIndexesRows,
	"pg_catalog.pg_views":           pgViewsRows,
	"pg_catalog.pg_matviews":        pgMatviewsRows,
	"pg_catalog.pg_attrdef":         attrdefRows,
	"pg_catalog.pg_sequence":        pgSequenceRows,
	"pg_catalog.pg_db_role_setting": roleSettingRows,
	"pg_catalog.pg_auth_members":    memberRows,
	"pg_catalog.pg_group":           groupRows,
	"pg_catalog.pg_default_acl":     defaultACLRows,
	"pg_catalog.pg_policy":          policyRows,
	"pg_catalog.pg_policies":        policiesRows,
	"pg_catalog.pg_seclabel":        maskLabelRows,
	"pg_catalog.pg_seclabels":       maskLabelRows,
	"system.masks":                  maskRows,

	"pg_catalog.pg_opclass":           operatorClassRows,
	"pg_catalog.pg_stat_all_indexes":  statIndexRows,
	"pg_catalog.pg_stat_user_indexes": statIndexRows,

	"pg_catalog.pg_available_extensions":         availableExtensionRows,
	"pg_catalog.pg_available_extension_versions": extensionVersionRows,

	"information_schema.information_schema_catalog_name": catalogNameRows,
	"information_schema.schemata":                        schemataRows,
	"information_schema.tables":                          infoTablesRows,
	"information_schema.columns":                         infoColumnsRows,
	"information_schema.views":                           infoViewsRows,
	"information_schema.routines":                        routineRows,
	"information_schema.parameters":                      parameterRows,
	"information_schema.collations":                      infoCollationRows,
	"information_schema.sequences":                       infoSequencesRows,
	"information_schema.check_constraints":               checkConstraintRows,
	"information_schema.table_constraints":               tableConstraintRows,
	"information_schema.key_column_usage":                keyColumnRows,
	"information_schema.constraint_column_usage":         constraintColumnRows,
	"information_schema.referential_constraints":         referentialRows,
	"information_schema.character_sets":                  characterSetRows,
	"information_schema.table_privileges":                privilegeRows,
	"information_schema.role_table_grants":               privilegeRows,
	"information_schema.column_privileges":               columnPrivilegeRows,
	"information_schema.role_column_grants":              columnPrivilegeRows,
	"information_schema.routine_privileges":              routinePrivilegeRows,
	"information_schema.role_routine_grants":             routinePrivilegeRows,
	"information_schema.usage_privileges":                usagePrivilegeRows,
	"information_schema.role_usage_grants":               usagePrivilegeRows,
	"information_schema.column_udt_usage":                columnTypeRows,
	"information_schema.data_type_privileges":            typeDescriptorRows,
	"information_schema.element_types":                   elementTypeRows,
	"information_schema.column_column_usage":             generatedColumnRows,
	"information_schema.constraint_table_usage":          constraintTableRows,
	"information_schema.check_constraint_routine_usage":  checkRoutineRows,
	"information_schema.view_table_usage":                viewTableRows,
	"information_schema.view_routine_usage":              viewRoutineRows,
	"information_schema.routine_table_usage":             routineTableRows,
	"information_schema.routine_sequence_usage":          routineSequenceRows,
	"information_schema.routine_routine_usage":           routineRoutineRows,

	"information_schema.collation_character_set_applicability": infoCollationRows,
}

func namespaceRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "nspname", "nspowner", "nspacl")
	for _, x := range s.namespaces {
		model := s.roleSet().model
		acl, _ := model.ACL(model.Schema(x.name))
		if x.oid == oidSystem {
			acl.Grants = nil // they are built in, so pg_dump must not emit them
		}
		if x.oid == oidPublic && acl.Owner == "" {
			// Report PostgreSQL's default owner of schema public. Otherwise pg_dump would emit
			// statements that change it.
			r.Add(x.oid, x.name, oidDatabaseOwner, acl.Items(access.Schema, 0, databaseOwner, pgtype.QuoteIdent))
			continue
		}
		r.Add(x.oid, x.name, s.ownerOID(&acl), s.aclItems(&acl, access.Schema, 0))
	}
	return r.Done(nil)
}

// classRow describes a row of pg_class.
type classRow struct {
	oid, namespace, am uint32
	rowType            uint32
	name, kind         string
	columns            int
	hasIndex           bool
	options            any // reloptions, the options of the WITH clause; nil for none
	checks             int
	empty              bool // true for a materialized view that has not been populated
	rules, triggers    bool
	acl                access.ACL
}

func classRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "relname", "relnamespace", "relam", "relfilenode", "relkind", "relnatts", "relhasindex", "relreplident", "reltype", "reloptions",
		"relispopulated", "relchecks", "relpersistence", "relhasrules", "relhastriggers", "relowner", "relacl", "relrowsecurity", "relforcerowsecurity")
	temp, _ := s.namespaceOID(tempSpace)
	add := func(c classRow) {
		filenode, identity, persistence := c.oid, "n", "p"
		if temp != 0 && c.namespace == temp {
			persistence = "t"
		}
		if c.kind == "v" {
			filenode = 0
		}
		if c.oid >= firstUserOID && (c.kind == "r" || c.kind == "m") {
			identity = "d"
		}
		kind := access.Table
		if c.kind == "S" {
			kind = access.Sequence
		}
		r.Add(c.oid, c.name, c.namespace, c.am, filenode, c.kind, c.columns, c.hasIndex, identity, c.rowType,
			c.options, !c.empty, c.checks, persistence, c.rules, c.triggers,
			s.ownerOID(&c.acl), s.aclItems(&c.acl, kind, 0), c.acl.RowSecurity, c.acl.Forced)
	}
	for _, v := range s.defs {
		ns, _ := schemaOID(v.Schema)
		am := uint32(0)
		if v.Kind == "r" {
			am = oidHeap
		}
		add(classRow{oid: v.OID, rowType: v.RowType, namespace: ns, am: am, name: v.Name, kind: v.Kind, columns: len(v.Cols)})
	}
	for _, e := range s.entries {
		namespace, _ := s.namespaceOID(e.namespace)
		am := uint32(oidHeap)
		if e.kind() == "v" || e.kind() == "S" {
			am = 0
		}
		acl := s.aclOf(e)
		add(classRow{acl: acl, oid: e.oid, rowType: e.rowTypeOID(), namespace: namespace, am: am, name: e.name, kind: e.kind(),
			columns: len(e.table.Schema.Fields), hasIndex: len(e.indexes) > 0, options: e.options, empty: e.view != nil && e.view.Empty,
			checks: len(e.table.Schema.Checks), rules: e.view != nil, triggers: s.hasForeignKeys(e)})
		for _, x := range e.indexes {
			add(classRow{
				acl:       access.ACL{Owner: acl.Owner},
				oid:       x.oid,
				namespace: namespace,
				am:        methodOID(x.method),
				name:      x.name,
				kind:      "i",
				columns:   len(x.columns),
			})
		}
	}
	return r.Done(map[string]any{
		"reloftype": 0, "reltablespace": 0, "relpages": 0, "reltuples": -1.0,
		"relallvisible": 0, "reltoastrelid": 0, "relisshared": false,
		"relhassubclass": false, "relispartition": false, "relrewrite": 0,
		"relfrozenxid": 0, "relminmxid": 0,
	})
}

func attributeRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "attrelid", "attname", "atttypid", "attlen", "attnum", "attndims", "atttypmod", "attbyval",
		"attalign", "attstorage", "attnotnull", "attcollation", "atthasdef", "attidentity", "attgenerated", "attacl")
	generated, grants := "", any(nil)
	add := func(rel uint32, f *schema.Field, num int, notNull, hasDefault bool, identity string) {
		name, t := f.Name, f.Type
		p, mod := physicalOf(t), f.Typmod()
		if a, ok := t.Array(); ok { // the typmod encodes the number of dimensions; see pgtype.FormatType
			p.Dims, mod = int(a.More)+1, -1-int32(a.More)
		}
		r.Add(rel, name, t.OID(), p.Length, num, p.Dims, mod, p.ByVal, p.Align, p.Storage, notNull, p.Collation, hasDefault, identity, generated, grants)
	}
	for _, v := range s.defs {
		for i, c := range v.Cols {
			add(v.OID, &schema.Field{Name: c.Name, Type: c.Type}, i+1, false, false, "")
		}
	}
	for _, e := range s.entries {
		acl := s.aclOf(e)
		for i := range e.table.Schema.Fields {
			f := &e.table.Schema.Fields[i]
			identity := ""
			grants = s.aclItems(&acl, access.Table, f.ID)
			if ddl.Generated(f) {
				generated = "s"
			} else if f.Identity != "" {
				identity = f.Identity[:1]
			}
			add(e.oid, f, i+1, notNull(e, f), defaultOf(e, f) != nil, identity)
			generated, grants = "", nil
		}
		for _, x := range e.indexes {
			for i, k := range x.columns {
				if k == 0 {
					add(x.oid, &schema.Field{Name: "expr", Type: schema.Text}, i+1, false, false, "")
					continue
				}
				f := &e.table.Schema.Fields[k-1]
				add(x.oid, f, i+1, false, false, "")
			}
		}
	}
	return r.Done(map[string]any{
		"attstattarget": -1, "attcacheoff": -1, "attcompression": "", "atthasmissing": false,
		"attisdropped": false, "attislocal": true, "attinhcount": 0,
	})
}

// notNull reports whether a column never holds NULL.
func notNull(e *entry, f *schema.Field) bool {
	if f.NotNull {
		return true
	}
	for _, k := range e.table.Schema.PrimaryKey {
		if k == f.Name {
			return true
		}
	}
	return false
}

func indexRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "indexrelid", "indrelid", "indnatts", "indnkeyatts", "indkey", "indcollation", "indclass", "indoption",
		"indisunique", "indisprimary", "indexprs", "indpred")
	for _, e := range s.entries {
		for _, x := range e.indexes {
			n, order := len(x.columns), make([]int16, len(x.columns))
			for i := range order {
				order[i] = x.order(i)
			}
			r.Add(x.oid, e.oid, n+len(x.include), n, slices.Concat(x.columns, x.include), make([]uint32, n),
				operatorClassesOf(e, x), order, x.primary || x.unique, x.primary, x.expressions(), x.predicate())
		}
	}
	return r.Done(map[string]any{
		"indnullsnotdistinct": false, "indisexclusion": false,
		"indimmediate": true, "indisclustered": false, "indisvalid": true, "indcheckxmin": false, "indisready": true,
		"indislive": true, "indisreplident": false,
	})
}

func constraintRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "conname", "connamespace", "contype", "conrelid", "conindid", "conkey", "conbin", "connoinherit",
		"confrelid", "confkey", "confupdtype", "confdeltype", "confmatchtype", "convalidated", "condeferrable", "condeferred")
	for _, e := range s.entries {
		namespace, _ := s.namespaceOID(e.namespace)
		for _, con := range s.allKeyConstraints(e) {
			if con.kind == "f" {
				r.Add(con.oid, con.name, namespace, con.kind, e.oid, con.index, con.columns, nil, true,
					con.other, con.keys, con.onUpdate, con.onDelete, "s", !con.notValid, con.deferrable, con.deferred)
				continue
			}
			r.Add(con.oid, con.name, namespace, con.kind, e.oid, con.index, con.columns, nil, true, 0, nil, " ", " ", " ", true, false, false)
		}
		for i := range e.table.Schema.Checks {
			c := &e.table.Schema.Checks[i]
			r.Add(e.checkOID(i), c.Name, namespace, "c", e.oid, 0, e.referencesOf(c.Expression).columns, c.Expression, false, 0, nil, " ", " ", " ",
				!c.NotValid, false, false)
		}
	}
	return r.Done(map[string]any{
		"contypid": 0, "conparentid": 0,
		"conislocal": true, "coninhcount": 0,
	})
}

// commentCatalogs lists the kinds of objects other than relations that support COMMENT ON. The value is
// the OID of the pg_catalog table that lists such objects.
var commentCatalogs = map[string]int{KindSchema: oidPgNamespace, KindFunction: oidPgProc, KindIndex: oidPgClass}

func descriptionRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "objoid", "classoid", "objsubid", "description")
	for _, e := range s.entries {
		for i := range len(e.table.Schema.Fields) + 1 {
			if comment := s.comment(e, i); comment != "" {
				r.Add(e.oid, oidPgClass, i, comment)
			}
		}
	}
	for _, v := range s.defs {
		addBuiltinDescriptions(r, v)
	}
	if s.comments[commentKey{}] == "" {
		r.Add(oidPublic, oidPgNamespace, 0, "standard public schema")
	}
	for key, text := range s.comments {
		if o := s.objects[key.id]; o != nil && commentCatalogs[o.Kind] != 0 {
			r.Add(tableOID(o.Id), commentCatalogs[o.Kind], 0, text)
		}
	}
	return r.Done(nil)
}

func amRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "amname", "amtype")
	r.Add(oidHeap, "heap", "t")
	for _, m := range accessMethods {
		r.Add(m.oid, m.name, "i")
	}
	return r.Done(map[string]any{"amhandler": 0})
}

func languageRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "lanname", "lanpltrusted")
	r.Add(oidInternal, "internal", false)
	r.Add(oidSQL, "sql", true)
	return r.Done(map[string]any{"lanowner": oidOwner, "lanispl": false, "lanplcallfoid": 0, "laninline": 0, "lanvalidator": 0})
}

func collationRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "collname", "collprovider", "collcollate", "collctype")
	r.Add(100, "default", "d", nil, nil)
	r.Add(950, "C", "c", "C", "C")
	r.Add(951, "POSIX", "c", "POSIX", "POSIX")
	return r.Done(map[string]any{"collnamespace": oidPgCatalog, "collowner": oidOwner, "collisdeterministic": true, "collencoding": -1})
}

func tablespaceRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "spcname")
	r.Add(1663, "pg_default")
	r.Add(1664, "pg_global")
	return r.Done(map[string]any{"spcowner": oidOwner})
}

// maintenanceDatabase is the database that tools connect to by default.
const maintenanceDatabase = "postgres"

func databaseRows(c *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "datname")
	r.Add(oidDatabase, c.src.Database())
	if c.src.Database() != maintenanceDatabase {
		r.Add(oidMaintenance, maintenanceDatabase)
	}
	return r.Done(map[string]any{
		"datdba": oidOwner, "encoding": 6, "datlocprovider": "c", "datistemplate": false, "datallowconn": true,
		"datconnlimit": -1, "datfrozenxid": 0, "datminmxid": 0, "dattablespace": 1663, "datcollate": "C", "datctype": "C",
	})
}

func pgTablesRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	admin := s.roleSet().admin
	r := newRowset(d, "schemaname", "tablename", "hasindexes", "tableowner", "rowsecurity")
	for _, v := range s.defs {
		if v.Kind == "r" {
			r.Add(v.Schema, v.Name, false, admin, false)
		}
	}
	for _, e := range s.entries {
		if e.kind() == "r" {
			acl := s.aclOf(e)
			r.Add(e.namespace, e.name, len(e.indexes) > 0, cmp.Or(acl.Owner, admin), acl.RowSecurity)
		}
	}
	return r.Done(map[string]any{"hasrules": false, "hastriggers": false})
}

func pgIndexesRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "schemaname", "tablename", "indexname", "indexdef")
	for _, e := range s.entries {
		for _, x := range e.indexes {
			r.Add(e.namespace, e.name, x.name, x.definition(e))
		}
	}
	return r.Done(nil)
}

func pgViewsRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "schemaname", "viewname", "viewowner", "definition")
	for _, v := range s.defs {
		if v.Kind == "v" {
			r.Add(v.Schema, v.Name, s.roleSet().admin, "")
		}
	}
	for _, e := range s.entries {
		if e.kind() == "v" {
			r.Add(e.namespace, e.name, s.ownerName(e), s.lazyViewText(e))
		}
	}
	return r.Done(nil)
}

func pgMatviewsRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "schemaname", "matviewname", "matviewowner", "ispopulated", "definition")
	for _, e := range s.entries {
		if e.materialized() {
			r.Add(e.namespace, e.name, s.ownerName(e), !e.view.Empty, s.lazyViewText(e))
		}
	}
	return r.Done(map[string]any{"hasindexes": false})
}
