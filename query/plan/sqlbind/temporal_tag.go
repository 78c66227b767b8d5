package sqlbind

import (
	"cmp"
	"fmt"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A query at a tag (a named commit) uses the definitions that views had at the tag. If the tag's name
// is a parameter or a column of an outer query, the planner cannot know which definition applies. It
// then binds the relation once for each distinct definition, however many tags share it:
//
//	(current definition LIMIT CASE WHEN tag IN ('a', 'b') THEN 0 END)
//	UNION ALL (definition at 'a' and 'b' LIMIT CASE WHEN tag IN ('a', 'b') THEN NULL ELSE 0 END)
//
// Unlike a filter, LIMIT 0 keeps a branch from running, so a formula never sees the rows of another
// formula's tag, on which it could fail.

// itemAtTag is like catalogItem, but first finds the relation that ref referred to at the tag at which
// it is read, if any.
func (b *binder) itemAtTag(r *pg.RangeVar, ref plan.RelationRef, system *plan.TimeClause, sc *scope) (logical.FromItem, []*scopeItem, error) {
	var tag plan.Expr
	if tag, ref.Restated = b.definingTag(system); tag != nil {
		ref.Tag = norm.Fold(b.Ctx, tag, false)
	}
	bind := func() (logical.FromItem, []*scopeItem, error) {
		ref.DefinedAt = b.definedAt[tag]
		found, err := b.opt.ResolveAtTag(b.Ctx, ref)
		if err != nil {
			return nil, nil, typecheck.ErrorAt(err, int(r.Location))
		}
		return b.catalogItem(r, ref, found, system, sc)
	}
	_, constant := ref.Tag.(*plan.Const)
	if _, chosen := b.definedAt[tag]; tag == nil || constant || chosen {
		return bind()
	}
	groups := b.opt.Tags.GroupByDefinition(ref)
	switch {
	case len(groups) == 0:
		return bind()
	case logical.HasSubquery(tag):
		return nil, nil, sqlerr.New(sqlerr.FeatureNotSupported,
			"the TAG clause on relation %q cannot use a subquery or a volatile function because the relation's definition has changed over time", ref.Name).
			WithHint("Select the name of the tag in an outer query, and read the relation in a LATERAL subquery.").At(int(r.Location))
	}
	return b.unionOfDefinitions(ref.Name, tag, groups, bind)
}

// definingTag returns the name of the tag whose definitions apply to a relation, or nil. own is the
// relation's own system-time clause, or nil. restated is as in plan.RelationRef.
func (b *binder) definingTag(own *plan.TimeClause) (tag plan.Expr, restated bool) {
	if own == nil && b.times != nil {
		own = b.times.system
	}
	switch c := cmp.Or(own, b.opt.SystemTime); {
	case c == nil:
	case c.Formula.Expr != nil:
		return c.Formula.Expr, true
	case c.Kind == sql.TimeAsOf && c.From.Kind == sql.PointTag && c.To.Expr == nil && !c.Current:
		return c.From.Expr, false
	}
	return nil, false
}

// unionOfDefinitions calls bind for the current definition of the named relation and for each group of
// tags, and combines the results as described at the top of this file.
func (b *binder) unionOfDefinitions(
	name string, tag plan.Expr, groups [][]string, bind func() (logical.FromItem, []*scopeItem, error),
) (logical.FromItem, []*scopeItem, error) {
	if b.definedAt == nil {
		b.definedAt = map[plan.Expr]string{}
	}
	defer delete(b.definedAt, tag)
	b.definedAt[tag] = ""
	item, names, err := bind()
	if err != nil {
		return nil, nil, err
	}
	noRows, allRows := &plan.Const{Value: column.IntValue(schema.Int64, 0)}, &plan.Const{Value: column.NullValue(schema.Int64)}
	union, currentLimit := selectVisible(item, names[0].Rel), &plan.Case{Else: allRows, Typ: schema.Int64}
	union.Limit = currentLimit
	for _, group := range groups {
		b.definedAt[tag] = group[0]
		restricted, barriers := len(b.restricted), len(b.barriers)
		inGroup := isOneOf(tag, group)
		switch past, err := b.bindPastDefinition(bind, union.Cols); {
		case err == nil:
			past.Limit = &plan.Case{Whens: []plan.When{{Cond: inGroup, Then: allRows}}, Else: noRows, Typ: schema.Int64}
			union = &logical.Query{Body: &logical.SetBody{Kind: plan.SetUnion, All: true, Left: union, Right: past}, Cols: slices.Clone(union.Cols)}
		case slices.Contains([]string{sqlerr.UndefinedTable, sqlerr.UndefinedColumn, sqlerr.DatatypeMismatch}, sqlerr.Code(err)):
			// The statement may never select these tags, so it fails only when it does.
			b.restricted, b.barriers = b.restricted[:restricted], b.barriers[:barriers]
			reason := fmt.Sprintf("cannot read relation %q as it was defined at tag %q: %v", name, group[0], err)
			if inGroup, err = b.Call(sysfn.TagCheckName, []plan.Expr{inGroup, &plan.Const{Value: column.TextValue(reason)}}, -1); err != nil {
				return nil, nil, err
			}
		default:
			return nil, nil, err
		}
		currentLimit.Whens = append(currentLimit.Whens, plan.When{Cond: inGroup, Then: noRows})
	}
	return singleItem(logical.NewQueryRelation(names[0].Name, union), names[0].Schema)
}

// bindPastDefinition calls bind and returns a query for the relation with the current columns cols.
// Columns that have been appended since are NULL.
func (b *binder) bindPastDefinition(bind func() (logical.FromItem, []*scopeItem, error), cols []logical.OutputColumn) (*logical.Query, error) {
	item, names, err := bind()
	if err != nil {
		return nil, err
	}
	q := selectVisible(item, names[0].Rel)
	body := q.Body.(*logical.SelectBody)
	body.Targets = body.Targets[:min(len(body.Targets), len(cols))]
	for i, c := range cols {
		if i == len(body.Targets) {
			body.Targets = append(body.Targets, logical.Target{Name: c.Name, Expr: &plan.Const{Value: column.NullValue(c.Typ)}})
			continue
		}
		old := q.Cols[i]
		if common, _ := pgtype.CommonType([]schema.Type{old.Typ, c.Typ}); old.Name != c.Name || old.Typ != c.Typ && common != c.Typ {
			return nil, sqlerr.New(sqlerr.DatatypeMismatch, "column %q had another name or type", c.Name)
		}
		if body.Targets[i].Expr, err = b.Coerce(body.Targets[i].Expr, c.Typ, false, -1); err != nil {
			return nil, err
		}
	}
	q.Cols = slices.Clone(cols)
	return q, nil
}

// selectVisible returns SELECT * FROM item, where item reads rel.
func selectVisible(item logical.FromItem, rel *logical.Relation) *logical.Query {
	body := &logical.SelectBody{From: &logical.FromGroup{Items: []logical.FromItem{item}}}
	q := &logical.Query{Body: body}
	for _, i := range rel.Visible() {
		e := logical.AsValue(rel.Ref(i, -1))
		body.Targets = append(body.Targets, logical.Target{Name: rel.Cols[i].Name, Expr: e})
		q.Cols = append(q.Cols, logical.OutputColumn{Name: rel.Cols[i].Name, Typ: e.Type()})
	}
	return q
}

// isOneOf returns e IN (values), for distinct values.
func isOneOf(e plan.Expr, values []string) plan.Expr {
	list := column.New(schema.Text, len(values))
	for _, v := range values {
		list.AppendString(v)
	}
	return &plan.In{Arg: e, List: list}
}
