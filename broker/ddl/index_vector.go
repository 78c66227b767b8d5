package ddl

import (
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// vectorMethod is the access method of vector indexes. The method, its operator classes and its
// options have the same names as in pgvector.
const vectorMethod = "hnsw"

var vectorClasses = map[string]schema.Distance{
	"vector_l2_ops": schema.DistanceL2, "vector_cosine_ops": schema.DistanceCosine, "vector_ip_ops": schema.DistanceInnerProduct,
}

// createVectorIndex applies CREATE INDEX … USING hnsw to the column's config.
func (t *Table) createVectorIndex(x *pg.IndexStmt) (*Index, error) {
	e := x.IndexParams[0].GetIndexElem()
	if x.Unique || len(x.IndexParams) > 1 || e.Expr != nil || x.WhereClause != nil || len(x.IndexIncludingParams) > 0 {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "access method %q does not support unique, partial, expression or multicolumn indexes", vectorMethod)
	}
	i, err := t.Find(e.Name)
	if err != nil {
		return nil, err
	}
	f := &t.Schema.Fields[i]
	if err := schema.CheckVectorIndex(f.Type); err != nil {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "column %q: %v", f.Name, err)
	}
	out := &Index{Method: vectorMethod, Columns: []string{f.Name}, IDs: []uint32{f.ID}, Options: []string{partOptions(e)}}
	settings, err := vectorSettings(out, e.Opclass, x.Options)
	if err != nil {
		return nil, err
	}
	ix := &t.config.Indexing
	if _, ok := ix.Vector[f.Name]; ok {
		return nil, sqlerr.New(sqlerr.DuplicateObject, "column %q already has a vector index", f.Name).
			WithHint("A column can have only one vector index, for one distance function.")
	}
	if ix.Vector == nil {
		ix.Vector = map[string]schema.VectorIndexConfig{}
	}
	ix.Vector[f.Name] = settings
	return out, nil
}

// vectorSettings returns the config of a vector index, and notes its options in x.
func vectorSettings(x *Index, class, options []*pg.Node) (schema.VectorIndexConfig, error) {
	out := schema.VectorIndexConfig{Distance: schema.DistanceL2, Links: schema.DefaultVectorLinks, Breadth: schema.DefaultVectorBreadth}
	if len(class) > 0 {
		name := class[len(class)-1].GetString_().GetSval()
		if out.Distance = vectorClasses[name]; out.Distance == 0 {
			return out, sqlerr.New(sqlerr.UndefinedObject, "operator class %q does not exist for access method %q", name, vectorMethod).
				WithHint("Available operator classes are vector_l2_ops, vector_cosine_ops and vector_ip_ops.")
		}
	}
	settings := map[string]*int{"m": &out.Links, "ef_construction": &out.Breadth, "dimensions": &out.Dimensions}
	for _, option := range options {
		d := option.GetDefElem()
		name, value := strings.ToLower(d.Defname), OptionText(d.Arg)
		if settings[name] == nil {
			return out, sqlerr.New(sqlerr.InvalidParameter, "unrecognized parameter %q", d.Defname).
				WithHint("Valid parameters are m, ef_construction and dimensions.")
		}
		n, err := strconv.Atoi(strings.TrimSpace(value))
		if err != nil || n < 1 {
			return out, badOption(name, value, "a positive integer")
		}
		*settings[name], x.With = n, append(x.With, name+"='"+value+"'")
	}
	return out, nil
}
