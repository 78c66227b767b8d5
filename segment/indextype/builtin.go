package indextype

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// The built-in index types find rows within a segment, whereas pruning indexes skip whole segments.
// They are built and opened by dedicated code, not through IndexType; segment/DESIGN.md explains
// why. Inverted and FST indexes have no CheckType: they force dictionary encoding, so package
// pinotconf validates their columns together with the dictionary settings.
var (
	Inverted = &segment.IndexType{
		Name: "inverted", OID: 14101, Title: "inverted index", TableOption: "inverted", RESTName: "inverted_index",
		ColumnsKey:     "invertedIndexColumns",
		BuiltinColumns: func(ix *schema.IndexingConfig) []string { return ix.Inverted },
	}
	Range = &segment.IndexType{
		Name: "range", OID: 14102, Title: "range index", TableOption: "range", RESTName: "range_index",
		ColumnsKey: "rangeIndexColumns", CheckType: schema.CheckRange,
		BuiltinColumns: func(ix *schema.IndexingConfig) []string { return ix.Range },
	}
	JSON = &segment.IndexType{
		Name: "json", OID: 14104, Title: "JSON index", TableOption: "json_index", RESTName: "json_index",
		ColumnsKey: "jsonIndexColumns", ConfigsKey: "jsonIndexConfigs",
		CheckType:      func(t schema.Type, _ bool) error { return schema.CheckJSONIndex(t) },
		BuiltinColumns: func(ix *schema.IndexingConfig) []string { return slices.Sorted(maps.Keys(ix.JSON)) },
	}
	text = &segment.IndexType{
		Name: "text", OID: 14105, Title: "text index", TableOption: "text_index", RESTName: "text_index",
		ColumnsKey: "textIndexColumns", FieldConfigLabel: "text index",
		CheckType:      func(t schema.Type, _ bool) error { return schema.CheckTextIndex(t) },
		BuiltinColumns: func(ix *schema.IndexingConfig) []string { return ix.Text },
	}
	fst = &segment.IndexType{
		Title: "FST index", RESTName: "fst_index", ColumnsKey: "fstIndexColumns",
		BuiltinColumns: func(ix *schema.IndexingConfig) []string { return ix.FST },
	}
	geo = &segment.IndexType{
		Title: "geo index", RESTName: "h3_index", FieldConfigLabel: "H3 index",
		CheckType:      func(t schema.Type, _ bool) error { return schema.CheckGeoIndex(t) },
		BuiltinColumns: func(ix *schema.IndexingConfig) []string { return slices.Sorted(maps.Keys(ix.Geo)) },
	}
	vector = &segment.IndexType{
		Name: "hnsw", OID: 14106, Title: "vector index", RESTName: "vector_index", FieldConfigLabel: "vector index",
		CheckType:      func(t schema.Type, _ bool) error { return schema.CheckVectorIndex(t) },
		BuiltinColumns: func(ix *schema.IndexingConfig) []string { return slices.Sorted(maps.Keys(ix.Vector)) },
	}
)
