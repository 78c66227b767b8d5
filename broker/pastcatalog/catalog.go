// Package pastcatalog resolves names against past definitions of tables, views and functions. The
// definitions are recorded in the tamper-evident log of commits to temporal tables.
// The package serves queries as of a tag (a named commit) and queries for a receipt (a signed
// record of a result that must remain reproducible).
//
// Privileges and policies are always the current ones. An owner may have replaced a view in order
// to hide data, so a definition that is no longer current never runs with its owner's privileges.
package pastcatalog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Source gives access to the current catalog and to the cluster state, which holds the history of
// table, view and function definitions.
type Source struct {
	Catalog catalog.Source
	// Shared is the catalog over Catalog. Past catalogs reuse its decoded definitions.
	Shared *catalog.Catalog
	State  func() *clusterview.State
}

// version is the catalog as of one commit in the commit log.
type version struct {
	st   *clusterview.State
	defs clusterstate.Definitions
	// commit is the commit whose definitions apply. A tag can be created later than the commit that
	// it names: latest is the commit that created the tag, or equals commit if there is no tag.
	// Tables use their columns as of latest, or as of commit if a column was dropped in between.
	commit, latest uint64
	tag            *clusterstate.Tag // nil if the version is not that of a tag
	built          *catalog.Catalog  // built lazily by the catalog method
}

func versionAt(st *clusterview.State, commit uint64) *version {
	return &version{st: st, defs: replay(st.CatalogHistory(commit)), commit: commit, latest: commit}
}

// replay returns the tables, views and functions that exist after the changes in history.
func replay(history []*pb.Definition) clusterstate.Definitions {
	defs := clusterstate.Definitions{}
	for _, d := range history {
		if !isTagOrHold(d) {
			defs.Apply(d)
		}
	}
	return defs
}

func isTagOrHold(d *pb.Definition) bool {
	return d.Kind == clusterstate.KindTag || d.Kind == clusterstate.KindHold
}

// versionOfTag returns the catalog for a tag: the definitions as of the tagged commit, plus the
// objects that were added between that commit and the creation of the tag. It considers only
// commits up to present, and returns nil if the tag did not exist by then.
func versionOfTag(st *clusterview.State, name string, present uint64) *version {
	history := st.DefinitionHistory(present)
	tag, created := clusterstate.FindTag(history, name)
	if tag == nil {
		return nil
	}
	v, later := versionAt(st, tag.Commit), replay(history[:created])
	v.tag, v.latest = tag, history[created].Commit
	taken := v.names()
	for id, d := range later {
		if v.defs[id] != nil {
			continue
		}
		if taken[strings.ToLower(d.Name)] {
			// The name belonged to another object at the tagged commit. Add the newer object under
			// a hidden name, so that definitions can still reference it by ID.
			d = &pb.Definition{Id: id, Kind: d.Kind, Name: hiddenName(d.Name, id), Body: d.Body}
		}
		v.defs[id] = d
	}
	const mapEntryBytes = 48
	chargePlanning(mapEntryBytes * len(v.defs)) // a statement can keep a version for every tag
	return v
}

// chargePlanning calls plan.Charge for the statement that is being planned, and reports whether there is one.
func chargePlanning(bytes int) bool {
	ctx := plan.Current()
	if ctx != nil {
		plan.Charge(ctx, bytes)
	}
	return ctx != nil
}

func hiddenName(name string, id uint32) string { return fmt.Sprintf("%s#%d", name, id) }

// names returns the lower-case names of the recorded tables, views and functions.
func (v *version) names() map[string]bool {
	names := map[string]bool{}
	for _, d := range v.defs {
		names[strings.ToLower(d.Name)] = true
	}
	return names
}

// findRelation searches the given schemas in order for the table or view that had the given name in
// this version. It returns nil if there is none.
func (v *version) findRelation(schemas []string, name string, quoted bool) *pb.Definition {
	for _, space := range schemas {
		raw := schema.JoinSchema(space, name)
		for _, d := range v.defs {
			if (d.Kind == clusterstate.KindTable || d.Kind == clusterstate.KindView) && (d.Name == raw || !quoted && strings.EqualFold(d.Name, raw)) {
				return d
			}
		}
	}
	return nil
}

// anyDependency reports whether f is true for a view or function, or for any view or function that
// it depends on.
func (v *version) anyDependency(id uint32, seen map[uint32]bool, f func(*pb.Definition) bool) bool {
	d := v.defs[id]
	if d == nil || d.Kind == clusterstate.KindTable || seen[id] {
		return false
	}
	seen[id] = true
	var body catalog.Definition
	return f(d) || json.Unmarshal(d.Body, &body) != nil ||
		slices.ContainsFunc(body.Refs, func(r catalog.Ref) bool { return v.anyDependency(r.ID, seen, f) })
}

// superseded reports whether a view or function, or any of its dependencies, has been changed or
// dropped since this version.
func (v *version) superseded(id uint32) bool {
	return v.anyDependency(id, map[uint32]bool{}, func(d *pb.Definition) bool {
		return !bytes.Equal(d.Body, v.st.Objects[d.Id].GetDefinition())
	})
}

// readsSupersededView reports whether the object with the given ID currently depends on a view that
// has changed since catalog version v. Such an object must not run with its owner's privileges,
// because the view's past definition could select rows that the owner never exposed.
func (v *version) readsSupersededView(id uint32, seen map[uint32]bool) bool {
	if seen[id] {
		return false
	}
	seen[id] = true
	if v.defs[id].GetKind() == clusterstate.KindView {
		return v.superseded(id)
	}
	return slices.ContainsFunc(v.st.Objects[id].GetUses(), func(used uint32) bool { return v.readsSupersededView(used, seen) })
}

// catalog builds a catalog from the past definitions in v. Objects that have no recorded history
// keep their current definitions, except for functions, which are left out.
func (v *version) catalog(r *Resolver) (*catalog.Catalog, error) {
	if v.built != nil {
		return v.built, nil
	}
	// A statement can name any number of tags, and gets a catalog for each of them.
	charge := func(bytes int) {
		if chargePlanning(bytes) {
			r.CatalogBytes += int64(bytes)
		}
	}
	const entryBytes, decodedFactor = 1 << 10, 16 // a column of a view takes far more than its JSON
	src, taken := &fixedSource{Source: r.src.Catalog}, v.names()
	tables := r.src.Catalog.Tables()
	charge(entryBytes * (len(tables) + len(v.st.Objects)))
	for _, t := range tables {
		name := t.Name
		if d, known := v.defs[t.ID], v.st.Tables[t.ID]; d != nil && known != nil {
			var err error
			if t, err = v.columnsOf(known); err != nil {
				return nil, err
			}
			if name = d.Name; t != known.Def.Visible() { // the broker has the current definition anyway
				charge(int(t.Bytes()))
			}
		} else if taken[strings.ToLower(name)] {
			name = hiddenName(name, t.ID)
		}
		src.tables = append(src.tables, withName(t, name))
	}
	objects := map[uint32]*pb.SQLObject{}
	for id, o := range v.st.Objects {
		// Leave out the current functions, because an overload that was created later could change
		// which function a past definition calls.
		if o.Kind == catalog.KindSchema || o.Kind != catalog.KindFunction && !taken[strings.ToLower(o.Name)] {
			objects[id] = o
		}
	}
	for id, d := range v.defs {
		if d.Kind != clusterstate.KindView && d.Kind != clusterstate.KindFunction {
			continue
		}
		charge(entryBytes + decodedFactor*len(d.Body))
		o, err := v.object(d)
		if err != nil {
			return nil, fmt.Errorf("could not read %s %s as of commit %d: %w", d.Kind, d.Name, v.commit, err)
		}
		objects[id] = o
	}
	src.objects = slices.SortedFunc(maps.Values(objects), func(a, b *pb.SQLObject) int { return cmp.Compare(a.Id, b.Id) })
	v.built = r.src.Shared.Derive(src)
	return v.built, nil
}

func withName(t *schema.Table, name string) *schema.Table {
	if t.Name == name {
		return t
	}
	renamed := *t
	renamed.Name = name
	return &renamed
}

func (v *version) columnsOf(t *clusterview.Table) (*schema.Table, error) {
	then, err := t.DefAtCommit(v.commit)
	if err != nil || t.SchemaAt(v.commit) == t.SchemaAt(v.latest) {
		return then.Visible(), err
	}
	latest, err := t.DefAtCommit(v.latest)
	if err != nil || slices.ContainsFunc(then.Schema.Fields, func(f schema.Field) bool { return latest.Schema.IndexID(f.ID) < 0 }) {
		return then.Visible(), err
	}
	return latest.Visible(), nil
}

// object converts the recorded definition of a view or function to an SQL object. A view that has
// changed since then becomes a security_invoker view, so that it does not run with its owner's
// privileges.
func (v *version) object(d *pb.Definition) (o *pb.SQLObject, err error) {
	o = &pb.SQLObject{Id: d.Id, Kind: d.Kind, Name: d.Name, Definition: d.Body}
	if d.Kind != clusterstate.KindView || !v.superseded(d.Id) {
		return o, nil
	}
	var body catalog.Definition
	if err := json.Unmarshal(d.Body, &body); err != nil {
		return nil, err
	}
	body.Invoker = true
	o.Definition, err = json.Marshal(body)
	return o, err
}

// fixedSource replaces the tables and objects of a catalog source.
type fixedSource struct {
	catalog.Source
	tables  []*schema.Table
	objects []*pb.SQLObject
}

// Version implements catalog.Source.
func (s *fixedSource) Version() uint64 { return 1 }

// Tables implements catalog.Source.
func (s *fixedSource) Tables() []*schema.Table { return s.tables }

// Objects implements catalog.Source.
func (s *fixedSource) Objects() ([]*pb.SQLObject, []*plan.Virtual) { return s.objects, nil }

// Missing implements catalog.Source. It does not wait for a newer cluster state, because the past
// catalog cannot change.
func (*fixedSource) Missing(context.Context, string) error { return nil }
