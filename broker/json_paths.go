package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// JSONPaths implements catalog.Source. It fails if a server does not respond, because the counts
// would be too low.
func (s *source) JSONPaths(ctx context.Context, want catalog.TableFilter) func() ([]catalog.JSONPath, error) {
	isJSON := func(f schema.Field) bool { return f.Type == schema.JSON || f.Type == schema.JSONB }
	tables := selectTables(s.b.view.State(), func(t *schema.Table) bool { return want(t) && slices.ContainsFunc(t.Schema.Fields, isJSON) })
	return func() (page []catalog.JSONPath, err error) {
		for ; len(page) == 0 && err == nil && len(tables) > 0; tables = tables[1:] {
			page, err = s.pathsOfTable(ctx, tables[0])
		}
		return page, err
	}
}

// firstServing selects one replica, so that each segment is counted once.
func firstServing(g *pb.Segment) []string {
	serving := clusterstate.Serving(g)
	return serving[:min(len(serving), 1)]
}

func (s *source) pathsOfTable(ctx context.Context, t *clusterview.Table) ([]catalog.JSONPath, error) {
	type key = [3]string // column, path and type
	found, documents := map[key]catalog.JSONPath{}, map[string]int64{}
	add := func(_ string, b *column.Batch, i int) {
		p := catalog.JSONPath{
			Table: text(b, 0, i), Column: text(b, 1, i), Path: text(b, 2, i), Type: text(b, 3, i),
			Rows: b.Cols[4].Int64s[i], FirstSeen: micros(b.Cols[5].Int64s[i]),
		}
		if p.Path == "$" {
			documents[p.Column] += p.Rows
		}
		k := key{p.Column, p.Path, p.Type}
		if other, ok := found[k]; ok {
			if p.Rows += other.Rows; other.FirstSeen.Before(p.FirstSeen) {
				p.FirstSeen = other.FirstSeen
			}
		}
		found[k] = p
	}
	byName := func(a, b key) int { return slices.Compare(a[:], b[:]) }
	byRows := func(a, b key) int { return cmp.Or(cmp.Compare(found[b].Rows, found[a].Rows), byName(a, b)) }
	for page := range slices.Chunk(visibleSegments(t), segmentsPerRequest) {
		page, err := s.currentSegments(page)
		if err != nil {
			return nil, err
		}
		if err := s.querySegments(ctx, clusterstate.SystemJSONPaths, page, firstServing, add); err != nil {
			return nil, err
		}
		if len(found) > clusterstate.MaxJSONPaths {
			for _, k := range slices.SortedFunc(maps.Keys(found), byRows)[clusterstate.MaxJSONPaths:] {
				delete(found, k)
			}
		}
	}
	var out []catalog.JSONPath
	for _, k := range slices.SortedFunc(maps.Keys(found), byName) {
		p := found[k]
		p.Frequency = float64(p.Rows) / float64(max(documents[p.Column], p.Rows))
		out = append(out, p)
	}
	return out, nil
}
