package catalog

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/security/access"
)

// OIDs of the catalogs that pg_depend refers to.
const (
	oidPgType       = 1247
	oidPgConstraint = 2606
	oidPgRewrite    = 2618
	oidPgAttrdef    = 2604
	oidPgAuthid     = 1260
	oidPgDatabase   = 1262
	oidPgDefaultACL = 826
	oidPgPolicy     = 3256
)

// dependRows builds pg_depend, which records that:
//
//   - the index of a key depends on the key's constraint;
//   - constraints and other indexes depend on their columns;
//   - a foreign key also depends on the columns and the index that it references;
//   - a row type depends on its table;
//   - a default depends on the sequences that it uses;
//   - a sequence depends on the column that owns it;
//   - views and functions depend on the objects that they use.
func dependRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "classid", "objid", "refclassid", "refobjid", "refobjsubid", "deptype")
	s.extensionParts(r)
	for _, e := range s.entries {
		r.Add(oidPgType, e.rowTypeOID(), oidPgClass, e.oid, 0, "i")
		r.Add(oidPgType, e.arrayTypeOID(), oidPgType, e.rowTypeOID(), 0, "i")
		if space, ok := s.namespaceOID(e.namespace); ok {
			r.Add(oidPgClass, e.oid, oidPgNamespace, space, 0, "n")
		}
		if e.seq != nil {
			s.addSequenceDependency(r, e)
			continue
		}
		for i := range e.table.Schema.Fields {
			f := &e.table.Schema.Fields[i]
			if defaultOf(e, f) == nil {
				continue
			}
			r.Add(oidPgAttrdef, e.defaultOID(i), oidPgClass, e.oid, i+1, "a")
			if f.Computed == "" {
				continue
			}
			sequences, _ := c.objectsOf(e, f.Computed)
			for _, sequence := range sequences {
				r.Add(oidPgAttrdef, e.defaultOID(i), oidPgClass, sequence, 0, "n")
			}
		}
		for _, x := range e.indexes {
			class, object := oidPgClass, x.oid
			if x.primary {
				class, object = oidPgConstraint, e.constraintOID()
				r.Add(oidPgClass, x.oid, class, object, 0, "i")
			} else if x.unique && x.def == nil {
				class, object = oidPgConstraint, x.oid|constraintBit
				r.Add(oidPgClass, x.oid, class, object, 0, "i")
			}
			for _, k := range x.columns {
				if k == 0 {
					continue
				}
				r.Add(class, object, oidPgClass, e.oid, k, "a")
			}
		}
		for _, con := range s.allKeyConstraints(e) {
			if con.kind != "f" {
				continue
			}
			r.Add(oidPgConstraint, con.oid, oidPgClass, con.index, 0, "n")
			for i, k := range con.keys {
				r.Add(oidPgConstraint, con.oid, oidPgClass, e.oid, con.columns[i], "a")
				r.Add(oidPgConstraint, con.oid, oidPgClass, con.other, k, "n")
			}
		}
		if e.view != nil {
			r.Add(oidPgRewrite, e.ruleOID(), oidPgClass, e.oid, 0, "i")
			s.addDependencies(r, oidPgRewrite, e.ruleOID(), e.view.Uses)
		}
	}
	for _, p := range s.userProcs() {
		s.addDependencies(r, oidPgProc, tableOID(p.Id), p.Uses)
	}
	return r.Done(map[string]any{"objsubid": 0})
}

// addDependencies adds the dependencies of a view or function.
func (s *snapshot) addDependencies(r *rowset, class int, oid uint32, ids []uint32) {
	for _, id := range ids {
		other := oidPgClass
		if s.isFunction(id) {
			other = oidPgProc
		}
		r.Add(class, oid, other, tableOID(id), 0, "n")
	}
}

// rewriteRows builds pg_rewrite. PostgreSQL attaches a view's dependencies to its _RETURN rule.
func rewriteRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "ev_class")
	for _, e := range s.entries {
		if e.view != nil {
			r.Add(e.ruleOID(), e.oid)
		}
	}
	return r.Done(map[string]any{"rulename": "_RETURN", "ev_type": "1", "ev_enabled": "O", "is_instead": true})
}

// addSequenceDependency adds the dependency of a sequence on its owning column.
func (s *snapshot) addSequenceDependency(r *rowset, e *entry) {
	seq := e.seq.Sequence
	table := s.byOID[tableOID(seq.Table)]
	if seq.Table == 0 || table == nil {
		return
	}
	at, kind := table.table.Schema.IndexID(seq.Column), "a"
	if at >= 0 && (&ResolvedSequence{seq, e.seq.SQLObject}).IsIdentityOf(&table.table.Schema.Fields[at]) {
		kind = "i"
	}
	r.Add(oidPgClass, e.oid, oidPgClass, table.oid, at+1, kind)
}

// roleDependencyRows builds pg_shdepend, which records the roles that own an object (o), or that an
// ACL (a) or a policy (r) names. As in PostgreSQL, it omits the first administrator.
func roleDependencyRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "dbid", "classid", "objid", "objsubid", "refobjid", "deptype")
	add := func(class int, oid uint32, position int, kind string, roles ...string) {
		database := oidDatabase
		if class == oidPgDatabase {
			database = 0
		}
		for _, name := range slices.Compact(slices.Sorted(slices.Values(roles))) {
			if role := s.roleOID(name); role != 0 && role != oidOwner {
				r.Add(database, class, oid, position, role, kind)
			}
		}
	}
	addGrants := func(class int, oid uint32, position int, acl *access.ACL, column uint32) {
		var roles []string
		for _, g := range acl.Grants {
			if g.Column == column {
				roles = append(roles, g.Role, g.By)
			}
		}
		add(class, oid, position, "a", slices.DeleteFunc(roles, func(name string) bool { return name == acl.Owner || name == acl.For })...)
	}
	addACL := func(class int, oid uint32, acl access.ACL) {
		add(class, oid, 0, "o", acl.Owner, acl.For)
		addGrants(class, oid, 0, &acl, 0)
	}

	model := s.roleSet().model
	acl, _ := model.ACL(access.Cluster)
	addACL(oidPgDatabase, oidDatabase, acl)
	for _, x := range s.namespaces {
		acl, _ := model.ACL(model.Schema(x.name))
		addACL(oidPgNamespace, x.oid, acl)
	}
	for _, e := range s.entries {
		acl := s.aclOf(e)
		addACL(oidPgClass, e.oid, acl)
		for i := range e.table.Schema.Fields {
			addGrants(oidPgClass, e.oid, i+1, &acl, e.table.Schema.Fields[i].ID)
		}
	}
	for _, p := range s.userProcs() {
		acl, _ := s.functionACL(p)
		addACL(oidPgProc, tableOID(p.Id), acl)
	}
	next := uint32(firstDefaultACLOID)
	for _, acl := range model.ACLs() {
		if acl.For != "" {
			addACL(oidPgDefaultACL, next, acl)
			next++
		}
	}
	s.eachPolicy(false, func(_ *entry, p *access.Policy) { add(oidPgPolicy, tableOID(p.ID), 0, "r", p.Roles...) })
	return r.Done(map[string]any{"refclassid": oidPgAuthid})
}
