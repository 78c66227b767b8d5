package pastcatalog

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Resolver supplies past definitions while one statement is planned.
type Resolver struct {
	src     *Source
	current catalog.Reader
	path    []string
	// pinned is the past catalog in which the whole statement is planned after a call to Pin, as
	// for a receipt. It is nil otherwise.
	pinned *version
	tags   map[string]*version
	epochs []*epoch // built lazily by tagEpochs

	readsTag  bool
	uncovered []string         // warnings about relations that are read in their current state
	functions []*plan.Function // functions that the statement calls directly
	// Tables lists the IDs of the tables that the statement reads. Planning fills it in if Pin was
	// called.
	Tables []uint32
	// CatalogBytes is the memory for past catalogs that planning has been charged.
	CatalogBytes int64
}

// Attach sets up the planner options so that a relation read as of a tag resolves to its definition
// at that tag. current is the session's catalog.
func (s *Source) Attach(opt *plan.Options, current catalog.Reader) *Resolver {
	r := &Resolver{src: s, current: current, path: opt.SearchPath}
	opt.ResolveAtTag, opt.Tags = r.resolve, r
	if opt.Guard != nil {
		opt.Guard = guard{opt.Guard, r}
	}
	return r
}

// Pin sets up the planner options to resolve all names and tags as of a commit, as a reproducible
// (RECEIPT) query requires. Planning then rejects any relation whose definition is not recorded in
// the commit history.
func (r *Resolver) Pin(opt *plan.Options, st *clusterview.State, commit uint64) error {
	r.pinned = versionAt(st, commit)
	c, err := r.pinned.catalog(r)
	if err != nil {
		return err
	}
	tableAt := opt.TableAt
	opt.Catalog = c.In(r.path)
	opt.TableAt = func(ctx *fn.Context, t *schema.Table, at plan.TimePoint) (*schema.Table, error) {
		if name, ok := at.Expr.(*plan.Const); ok && at.Kind == sql.PointTag {
			if v := r.tag(string(name.Value.B)); v != nil {
				at = plan.TimePoint{Kind: sql.PointVersion, Expr: &plan.Const{Value: column.IntValue(schema.Int64, int64(v.commit))}}
			}
		}
		then, err := tableAt(ctx, t, at)
		if err != nil || then.Schema.Version >= t.Schema.Version {
			return t, err
		}
		return withName(then, t.Name), nil
	}
	return nil
}

// tag returns the catalog as of the named tag, or nil if the commit history has no record of the
// tag. No tag is named "", which stands for the latest commit.
func (r *Resolver) tag(name string) *version {
	v, ok := r.tags[name]
	if ok {
		return v
	}
	if st, present := r.present(); name == "" {
		v = versionAt(st, present)
	} else {
		v = versionOfTag(st, name, present)
	}
	if r.tags == nil {
		r.tags = map[string]*version{}
	}
	r.tags[name] = v
	return v
}

// present returns the cluster state and the commit that the statement treats as the latest.
func (r *Resolver) present() (*clusterview.State, uint64) {
	if r.pinned != nil {
		return r.pinned.st, r.pinned.commit
	}
	st := r.src.State()
	return st, st.Head()
}

// resolve implements plan.Options.ResolveAtTag.
func (r *Resolver) resolve(ctx *fn.Context, ref plan.RelationRef) (found *plan.Relation, err error) {
	found = ref.Current
	if r.readsTag = r.readsTag || ref.Tag != nil; ref.Tag != nil && !isLocal(found) {
		if found, err = r.atTag(ctx, ref); err == nil && found != nil && found.Table.Model().KeepsHistory() {
			r.warnIfUnprotected(found.Table, ref)
			if ref.Restated {
				found, err = r.withPresentColumns(found)
			}
		}
	}
	switch {
	case err != nil || found == nil:
		return nil, err
	case r.pinned != nil:
		return found, r.checkCovered(found, ref)
	case found.Table != nil && !found.Table.Model().KeepsHistory(), found.Virtual != nil && found.Virtual.Schema == catalog.TempSchema:
		r.uncovered = append(r.uncovered, `table "`+ref.Name+`" is not temporal, so the query reads its current rows`)
	}
	return found, nil
}

// warnIfUnprotected adds a warning if a temporal table is read at a tag that does not cover it.
func (r *Resolver) warnIfUnprotected(t *schema.Table, ref plan.RelationRef) {
	if name, ok := ref.Tag.(*plan.Const); ok {
		if v := r.tag(string(name.Value.B)); v != nil && v.tag != nil && !v.tag.Covers(t.ID) {
			r.uncovered = append(r.uncovered, fmt.Sprintf("table %q is not covered by tag %q, so the tag does not preserve its rows", ref.Name, name.Value.B))
		}
	}
}

// withPresentColumns adapts a table's past definition for reading newer rows. The columns keep their
// past names, but get their present types. Dropped columns are omitted, because newer rows lack them.
func (r *Resolver) withPresentColumns(rel *plan.Relation) (*plan.Relation, error) {
	names := r.current
	if r.pinned != nil {
		names = r.pinned.built
	}
	now := names.ByID(rel.Table.ID)
	if now == nil || now.Table == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "table %q has been dropped", rel.Table.Name)
	}
	out, table, columns := *rel, *rel.Table, *rel.Table.Schema
	out.Table, table.Schema, columns.Fields = &table, &columns, nil
	for _, f := range rel.Table.Schema.Fields {
		if i := now.Table.Schema.IndexID(f.ID); i >= 0 {
			f.Type = now.Table.Schema.Fields[i].Type
			columns.Fields = append(columns.Fields, f)
		}
	}
	return &out, nil
}

// isLocal reports whether a relation is built in or belongs to the session.
func isLocal(rel *plan.Relation) bool {
	return rel != nil && (rel.Virtual != nil || rel.View != nil && rel.View.Schema == catalog.TempSchema)
}

func idOf(rel *plan.Relation) uint32 {
	if rel == nil {
		return 0
	}
	return catalog.ObjectID(rel.OID)
}

func (r *Resolver) atTag(ctx *fn.Context, ref plan.RelationRef) (*plan.Relation, error) {
	name, constant := ref.Tag.(*plan.Const)
	if !constant && r.pinned != nil {
		// A receipt (a signed query result) must show which tags its query reads.
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "cannot issue a receipt: the TAG clause on relation %q must use a constant", ref.Name)
	}
	tag, id := ref.DefinedAt, idOf(ref.Current)
	if constant {
		tag = string(name.Value.B)
	}
	v := r.tag(tag)
	if v == nil && r.pinned != nil {
		return nil, sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist at commit %d", tag, r.pinned.commit)
	}
	if v == nil {
		// The tag has no recorded definitions, so use the current one. If the tag does not exist,
		// execution reports an error.
		return ref.Current, nil
	}
	d := r.definitionIn(v, ref)
	switch {
	case d == nil:
		if ref.Current != nil && ref.Current.View != nil {
			if constant {
				r.uncovered = append(r.uncovered, fmt.Sprintf("view %q is not covered by tag %q, so the query uses its current definition", ref.Name, tag))
			}
			if v.readsSupersededView(id, map[uint32]bool{}) {
				return asInvoker(ref.Current), nil
			}
		}
		return ref.Current, nil
	case d.Kind == clusterstate.KindView:
	case v.st.Tables[id] != nil && v.st.Tables[id].OwnCommit(d.Id, v.commit):
		// The name still refers to the tagged table, or to a restored copy of it.
		return ref.Current, nil
	}
	c, err := v.catalog(r)
	if err != nil {
		return nil, err
	}
	space, base := schema.SplitSchema(d.Name)
	found, err := c.In([]string{cmp.Or(space, schema.PublicSchema)}).Relation(ctx, "", base, true)
	if found != nil && found.Table != nil {
		found.Name = base
	}
	if err == nil && found == nil {
		err = sqlerr.New(sqlerr.UndefinedTable, "cannot read table %q as of tag %q: the table has since been dropped", d.Name, tag)
	}
	return found, err
}

// definitionIn returns the table or view that ref refers to in v, or nil if v has no record of it.
func (r *Resolver) definitionIn(v *version, ref plan.RelationRef) *pb.Definition {
	d := v.defs[idOf(ref.Current)]
	if ref.Nested {
		return d
	}
	return cmp.Or(v.findRelation(r.schemasOf(ref), ref.Name, ref.Quoted), d)
}

// asInvoker returns a copy of a view that runs with the privileges of the caller.
func asInvoker(rel *plan.Relation) *plan.Relation {
	out, view := *rel, *rel.View
	out.View, view.Invoker = &view, true
	return &out
}

// schemasOf returns the schemas in which a name is looked up in a past catalog. It truncates the
// search path after the schema in which the name currently resolves. Otherwise, if the past catalog
// lacks the current relation, the name could resolve to an unrelated relation in a later schema.
func (r *Resolver) schemasOf(ref plan.RelationRef) []string {
	if ref.Schema != "" {
		return []string{ref.Schema}
	}
	if ref.Current != nil {
		if i := slices.Index(r.path, cmp.Or(ref.Current.Schema, schema.PublicSchema)); i >= 0 {
			return r.path[:i+1]
		}
	}
	return r.path
}

// recorded reports whether an object is part of one of the past catalogs that this statement uses.
func (r *Resolver) recorded(id uint32) bool {
	for _, v := range r.tags {
		if v != nil && v.defs[id] != nil {
			return true
		}
	}
	return r.pinned != nil && r.pinned.defs[id] != nil
}

func (r *Resolver) checkCovered(found *plan.Relation, ref plan.RelationRef) error {
	if found.Virtual != nil || !r.recorded(idOf(found)) {
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot issue a receipt: relation %q has no verifiable history as of commit %d", ref.Name, r.pinned.commit).
			WithHint("The query can read only temporal tables and views of temporal tables.")
	}
	if found.Table != nil && !slices.Contains(r.Tables, found.Table.ID) {
		r.Tables = append(r.Tables, found.Table.ID)
	}
	return nil
}

// Warnings returns a message for each input of a query as of a tag that the tag does not freeze,
// and that can therefore change the result later.
func (r *Resolver) Warnings() []string {
	if !r.readsTag {
		return nil
	}
	out := slices.Clone(r.uncovered)
	for tag, v := range r.tags {
		for _, f := range r.functions {
			if id := catalog.ObjectID(f.OID); v != nil && v.tag != nil && (v.defs[id] == nil || v.superseded(id)) {
				out = append(out, fmt.Sprintf("function %q has changed since tag %q, and the query uses its current definition", f.Name, tag))
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// guard applies the current privileges and policies to past definitions.
type guard struct {
	plan.Guard
	r *Resolver
}

// dropped reports whether an OID belongs to an object that exists in a past catalog but has since
// been dropped, and therefore has no owner or ACL.
func (g guard) dropped(oid uint32) bool {
	if !g.r.recorded(catalog.ObjectID(oid)) {
		return false
	}
	_, exists := g.r.current.Protected(oid)
	return !exists
}

// Relation implements plan.Guard.
func (g guard) Relation(rel *plan.Relation, use plan.Use) (*plan.Restriction, error) {
	if rel.View != nil && rel.View.Invoker && g.dropped(rel.OID) {
		// A dropped view has no ACL. Allowing it is safe, because the user still needs privileges
		// on everything that the view reads.
		return nil, nil
	}
	if rel.Table != nil && g.r.recorded(rel.Table.ID) {
		// Check against the current table definition, because policies refer to the current column
		// names.
		if now := g.r.current.ByID(rel.Table.ID); now != nil && now.Table != nil {
			current := *rel
			current.Table = now.Table
			rel = &current
		}
	}
	return g.Guard.Relation(rel, use)
}

// Function implements plan.Guard.
func (g guard) Function(f *plan.Function, within []uint32) error {
	if len(within) == 0 {
		g.r.functions = append(g.r.functions, f)
	}
	if g.dropped(f.OID) { // like a dropped view, it has no ACL
		return nil
	}
	return g.Guard.Function(f, within)
}

// SideEffect implements plan.Guard. It rejects side effects in past definitions, because the
// privileges of their authors are unknown, and in queries for receipts.
func (g guard) SideEffect(call *plan.Call, within []uint32) error {
	past := func(oid uint32) bool {
		for _, v := range g.r.tags {
			if v != nil && v.superseded(catalog.ObjectID(oid)) {
				return true
			}
		}
		return false
	}
	if g.r.pinned != nil || slices.ContainsFunc(within, past) {
		return sqlerr.New(sqlerr.InsufficientPrivilege,
			"function %s has side effects, which are not allowed in RECEIPT queries or in past versions of views and functions",
			call.Fn.Name)
	}
	return g.Guard.SideEffect(call, within)
}
