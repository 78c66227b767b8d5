package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/rls"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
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

// PolicySQL returns an expression of a policy on table t, rewritten so that it has the same meaning if it
// is given to CREATE POLICY now, under any search path. text is p.Using or p.Check, and may be empty.
func (c *Catalog) PolicySQL(p *access.Policy, text string, t *schema.Table) string {
	return c.snapshot().policySQL(p, text, t, nil)
}

// policySQL is like PolicySQL, but qualifies only the names that are not on the given search path.
func (s *snapshot) policySQL(p *access.Policy, text string, t *schema.Table, path []string) string {
	o := s.objects[p.ID]
	if text == "" || o == nil {
		return text
	}
	rule, simple, err := rls.ReadRule(text, t)
	if err != nil {
		return text
	}
	var columns []string
	renamed := map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(p.Reads)) {
		if f, was := fieldByID(t.Schema, id), p.Reads[id]; f != nil {
			columns = append(columns, pgtype.QuoteIdent(f.Name)+" AS "+pgtype.QuoteIdent(was))
			if f.Name != was {
				renamed[was] = f.Name
			}
		}
	}
	written := cmp.Or(p.Qualifier, t.Name)
	space, table := schema.SplitSchema(written)
	namesTable := func(r sql.Reference) bool {
		return r.Qualifier && strings.EqualFold(r.Name, table) && (r.Schema == "" || strings.EqualFold(r.Schema, cmp.Or(space, schema.PublicSchema)))
	}
	stale := len(renamed) > 0 || written != t.Name && slices.ContainsFunc(rule.Stmt.References(), namesTable)
	const row = "policy_row" // replaces schema.table, which cannot refer to an alias
	names, usesRow := s.newRenamer(o, rule.Stmt, path), false
	text = replaceReferences(rls.RulePrefix+text, rule.Stmt, func(r *sql.Reference) (string, bool) {
		switch {
		case !stale || !namesTable(*r):
			return names.currentName(r)
		case simple:
			return pgtype.QuoteIdent(BaseName(t.Name)), true
		}
		usesRow = usesRow || r.Schema != ""
		return row, r.Schema != ""
	})[len(rls.RulePrefix):]
	if now, err := storedexpr.RenameColumns(text, schema.ColumnExpression, renamed); err == nil && (simple || !stale) {
		return now
	}
	// A name in a subquery can belong to another table, so keep the names and supply the row under them.
	over := func(expression, list, alias string) string {
		return "(SELECT " + expression + " FROM (SELECT " + list + ") AS " + pgtype.QuoteIdent(alias) + ")"
	}
	if usesRow {
		return over(over(text, row+".*", table), strings.Join(columns, ", "), row)
	}
	return over(text, strings.Join(columns, ", "), table)
}

// parenthesized returns an expression as PostgreSQL prints it, or nil for "". A dump feeds the result to
// CREATE POLICY, so an expression that has parentheses gets no more.
func parenthesized(text string) any {
	if strings.HasPrefix(text, "(") && strings.HasSuffix(text, ")") && sql.Balanced(text[1:len(text)-1]) {
		return text
	}
	return ifKnown(text != "", "("+text+")")
}

func policyRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "polname", "polrelid", "polcmd", "polpermissive", "polroles", "polqual", "polwithcheck")
	letters := map[access.Privileges]string{access.Select: "r", access.Insert: "a", access.Update: "w", access.Delete: "d", access.AllCommands: "*"}
	s.eachPolicy(false, func(e *entry, p *access.Policy) {
		var roles []uint32
		for _, name := range p.Roles {
			roles = append(roles, s.roleOID(name))
		}
		// pg_dump reads these expressions, and restores them with an empty search path.
		using, check := s.policySQL(p, p.Using, e.table, nil), s.policySQL(p, p.Check, e.table, nil)
		r.Add(tableOID(p.ID), p.Name, e.oid, letters[p.Commands], !p.Restrictive, roles, parenthesized(using), parenthesized(check))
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
		path := []string{schema.PublicSchema}
		using, check := s.policySQL(p, p.Using, e.table, path), s.policySQL(p, p.Check, e.table, path)
		r.Add(e.namespace, e.name, p.Name, kind, p.Roles, command, parenthesized(using), parenthesized(check))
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

// MaskProviderPrefix precedes the name of a mask in the provider of the security label as which the
// catalog lists the mask. The label is the part of CREATE MASK that follows the column. Without these labels,
// a dump would restore the grants on a column but not its masks.
const MaskProviderPrefix = "mask:"

// maskLabelRows fills pg_seclabel and pg_seclabels.
func maskLabelRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	columns := []string{"objoid", "classoid", "objsubid", "provider", "label", "objtype", "objnamespace", "objname"}
	if d.Name == "pg_seclabel" {
		columns = columns[:5]
	}
	r := newRowset(d, columns...)
	s.eachPolicy(true, func(e *entry, p *access.Policy) {
		i := e.table.Schema.IndexID(p.Mask.Column)
		if i < 0 {
			return // the column has been dropped
		}
		mask := *p.Mask
		mask.SQL = s.policySQL(p, mask.SQL, e.table, nil)
		label := roleClause("TO", p.Roles) + roleClause("EXCEPT", p.Except) + "AS " + mask.String()
		namespace, _ := s.namespaceOID(e.namespace)
		name := visibleName(e.namespace, e.name, []string{schema.PublicSchema}) + "." + e.table.Schema.Fields[i].Name
		r.Add([]any{e.oid, oidPgClass, i + 1, MaskProviderPrefix + p.Name, label, "column", namespace, name}[:len(columns)]...)
	})
	return r.Done(nil)
}

// roleClause returns a keyword, a list of roles and a space, or "" if there are no roles.
func roleClause(keyword string, roles []string) string {
	if len(roles) == 0 {
		return ""
	}
	quoted := make([]string, len(roles))
	for i, role := range roles {
		quoted[i] = pgtype.QuoteIdent(role)
	}
	return keyword + " " + strings.Join(quoted, ", ") + " "
}
