package inspect

import (
	"fmt"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/hnsw"
	"github.com/alluviumdb/alluvium/segment/index"
)

// indexDetails summarizes the JSON, text, geo and vector indexes of a column.
func indexDetails(c segment.Column) []string {
	var out []string
	if x, ok := c.(segment.JSONIndexed); ok {
		if j, ok := x.JSON().(*index.JSON); ok {
			paths, terms, records := j.Sizes()
			out = append(out, fmt.Sprintf("json index: %d paths, %d values, %d flattened documents", paths, terms, records))
		}
	}
	if x, ok := c.(segment.TextIndexed); ok {
		if t, ok := x.Text().(*index.Text); ok {
			out = append(out, fmt.Sprintf("text index: %d words", t.Words()))
		}
	}
	if x, ok := c.(segment.GeoIndexed); ok {
		if g, ok := x.Geo().(*index.Geo); ok {
			out = append(out, geoDetails(g))
		}
	}
	if x, ok := c.(segment.VectorIndexed); ok {
		v, _ := x.Vectors() // ignore a corrupt index here; Verify reports it
		if g, ok := v.(*hnsw.Graph); ok {
			s := g.Summary()
			out = append(out, fmt.Sprintf("vector index: %d dimensions, %v, %d layers, %d links, %d documents not indexed",
				s.Dimensions, s.Distance, s.Layers, s.Links, s.Odd))
		}
	}
	return out
}

func geoDetails(g *index.Geo) string {
	level, geography := g.Level()
	kind := "geometries"
	if geography {
		kind = "geographies"
	}
	return fmt.Sprintf("geo index: %d cells of level %d, %s, %d documents not indexed", g.Len(), level, kind, g.NumUnindexed())
}
