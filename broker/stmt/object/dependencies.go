package object

import (
	"context"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Recorder is a catalog that records the ID to which each name resolves. A view, function or policy
// stores these references, so that later renames do not change its meaning.
type Recorder struct {
	plan.Catalog
	known        func(oid uint32) *catalog.ResolvedRelation
	Refs         []catalog.Ref
	TempRelation string // a referenced temporary relation, or ""
}

// CheckPermanent fails if the definition references a temporary relation.
func (rec *Recorder) CheckPermanent() error {
	if rec.TempRelation == "" {
		return nil
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "a permanent view, function or policy cannot reference temporary relation %s", rec.TempRelation)
}

// Relation implements plan.Catalog.
func (rec *Recorder) Relation(ctx context.Context, schemaName, name string, quoted bool) (*plan.Relation, error) {
	rel, err := rec.Catalog.Relation(ctx, schemaName, name, quoted)
	if rel == nil || err != nil {
		return rel, err
	}
	ref := catalog.Ref{Schema: schemaName, Name: name}
	if resolved := rec.known(rel.OID); resolved != nil {
		if resolved.ID >= catalog.FirstTempID {
			rec.TempRelation = name
		}
		ref.ID = resolved.ID
		if resolved.Table != nil {
			if _, own := schema.SplitSchema(resolved.Table.Name); !strings.EqualFold(own, name) {
				_, ref.TableType = schema.SplitTableName(strings.ToUpper(name))
			}
			for i := range resolved.Table.Schema.Fields {
				f := &resolved.Table.Schema.Fields[i]
				ref.Columns = append(ref.Columns, catalog.RefColumn{ID: f.ID, Name: f.Name})
			}
		} else if rel.View != nil {
			for i, name := range rel.View.Names {
				ref.Columns = append(ref.Columns, catalog.RefColumn{ID: uint32(i + 1), Name: name})
			}
		}
	}
	if !slices.ContainsFunc(rec.Refs, func(r catalog.Ref) bool { return r.Schema == schemaName && r.Name == name }) {
		rec.Refs = append(rec.Refs, ref)
	}
	return rel, nil
}

// Functions implements plan.Catalog.
func (rec *Recorder) Functions(schemaName, name string) []*plan.Function {
	list := rec.Catalog.Functions(schemaName, name)
	for _, f := range list {
		ref := catalog.Ref{Schema: schemaName, Name: name, ID: catalog.ObjectID(f.OID)}
		// Each spelling of the name needs its own reference.
		if !slices.ContainsFunc(rec.Refs, func(r catalog.Ref) bool { return r.ID == ref.ID && r.Schema == schemaName && r.Name == name }) {
			rec.Refs = append(rec.Refs, ref)
		}
	}
	return list
}

// Uses returns the distinct IDs of the referenced objects.
func Uses(refs []catalog.Ref) (out []uint32) {
	for _, r := range refs {
		if r.ID != 0 && !slices.Contains(out, r.ID) {
			out = append(out, r.ID)
		}
	}
	return out
}

// NewRecorder returns a Recorder over the session's catalog and search path.
func NewRecorder(env *stmt.Env) *Recorder {
	c := env.Catalog()
	return &Recorder{Catalog: c.In(env.Settings.SearchPath()), known: func(oid uint32) *catalog.ResolvedRelation { return c.ByID(catalog.ObjectID(oid)) }}
}
