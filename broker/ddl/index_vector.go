package ddl

import (
	"fmt"
	"slices"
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

// vectorOptions maps WITH options to config keys.
var vectorOptions = map[string]string{"m": "maxCon", "ef_construction": "beamWidth", "dimensions": "vectorDimension"}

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
	field := t.fieldConfig(f.Name)
	indexes, _ := field["indexes"].(map[string]any)
	if indexes["vector"] != nil || strings.Contains(strings.ToUpper(fmt.Sprint(field["indexType"], field["indexTypes"])), "VECTOR") {
		return nil, sqlerr.New(sqlerr.DuplicateObject, "column %q already has a vector index", f.Name).
			WithHint("A column can have only one vector index, for one distance function.")
	}
	if indexes == nil {
		indexes = map[string]any{}
	}
	indexes["vector"], field["indexes"] = settings, indexes
	return out, nil
}

// vectorSettings returns the config of a vector index, and notes its options in x.
func vectorSettings(x *Index, class, options []*pg.Node) (map[string]any, error) {
	distance := schema.DistanceL2
	if len(class) > 0 {
		name := class[len(class)-1].GetString_().GetSval()
		if distance = vectorClasses[name]; distance == 0 {
			return nil, sqlerr.New(sqlerr.UndefinedObject, "operator class %q does not exist for access method %q", name, vectorMethod).
				WithHint("Available operator classes are vector_l2_ops, vector_cosine_ops and vector_ip_ops.")
		}
	}
	out := map[string]any{"vectorIndexType": "HNSW", "vectorDistanceFunction": distance.String()}
	for _, n := range options {
		d := n.GetDefElem()
		name, value := strings.ToLower(d.Defname), OptionText(d.Arg)
		if vectorOptions[name] == "" {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "unrecognized parameter %q", d.Defname).
				WithHint("Valid parameters are m, ef_construction and dimensions.")
		}
		// value is quoted without escaping, because only numbers are valid for these options.
		out[vectorOptions[name]], x.With = value, append(x.With, name+"='"+value+"'")
	}
	return out, nil
}

// fieldConfig returns a column's entry in fieldConfigList, creating it if needed.
func (t *Table) fieldConfig(column string) map[string]any {
	list, _ := t.config["fieldConfigList"].([]any)
	for _, v := range list {
		if field, _ := v.(map[string]any); field["name"] == column {
			return field
		}
	}
	field := map[string]any{"name": column}
	t.config["fieldConfigList"] = append(slices.Clone(list), field)
	return field
}

// dropVectorIndex removes a column's vector index and any config entries that become empty.
func (t *Table) dropVectorIndex(column string) {
	field := t.fieldConfig(column)
	indexes, _ := field["indexes"].(map[string]any)
	if delete(indexes, "vector"); len(indexes) == 0 {
		delete(field, "indexes")
	}
	if len(field) == 1 {
		t.removeFieldConfig(column)
	}
}
