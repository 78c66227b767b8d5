package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/security/access"
)

// eachPolicy calls f for each column mask if masks is true, and otherwise for each row-level
// security policy.
func (s *snapshot) eachPolicy(masks bool, f func(e *entry, p *access.Policy)) {
	for _, p := range s.roleSet().model.Policies(0) {
		if e := s.byOID[tableOID(p.Table)]; e != nil && (p.Mask != nil) == masks {
			f(e, p)
		}
	}
}

func parenthesized(text string) any { return ifKnown(text != "", "("+text+")") }

func policyRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "polname", "polrelid", "polcmd", "polpermissive", "polroles", "polqual", "polwithcheck")
	letters := map[access.Privileges]string{access.Select: "r", access.Insert: "a", access.Update: "w", access.Delete: "d", access.AllCommands: "*"}
	s.eachPolicy(false, func(e *entry, p *access.Policy) {
		var roles []uint32
		for _, name := range p.Roles {
			roles = append(roles, s.roleOID(name))
		}
		r.Add(tableOID(p.ID), p.Name, e.oid, letters[p.Commands], !p.Restrictive, roles, parenthesized(p.Using), parenthesized(p.Check))
	})
	return r.Done(nil)
}

func policiesRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "schemaname", "tablename", "policyname", "permissive", "roles", "cmd", "qual", "with_check")
	s.eachPolicy(false, func(e *entry, p *access.Policy) {
		kind, command := "PERMISSIVE", p.Commands.String()
		if p.Restrictive {
			kind = "RESTRICTIVE"
		}
		if p.Commands == access.AllCommands {
			command = "ALL"
		}
		r.Add(e.namespace, e.name, p.Name, kind, p.Roles, command, parenthesized(p.Using), parenthesized(p.Check))
	})
	return r.Done(nil)
}

func maskRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "mask", "relation", "column_name", "roles", "except_roles", "replacement")
	s.eachPolicy(true, func(e *entry, p *access.Policy) {
		var name any // NULL for a dropped column
		if i := e.table.Schema.IndexID(p.Mask.Column); i >= 0 {
			name = e.table.Schema.Fields[i].Name
		}
		r.Add(p.Name, e.displayName(), name, p.Roles, append([]string{}, p.Except...), p.Mask.String())
	})
	return r.Done(nil)
}
