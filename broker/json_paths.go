package broker

import (
	"context"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
)

// JSONPaths implements catalog.Source. It fails if a server with segments does not respond, because
// the counts would be too low.
func (s *source) JSONPaths(ctx context.Context) ([]catalog.JSONPath, error) {
	found, documents := map[[4]string]catalog.JSONPath{}, map[[2]string]int64{}
	failed := s.queryServers(ctx, clusterstate.SystemJSONPaths, func(_ string, b *column.Batch, i int) {
		p := catalog.JSONPath{
			Table: text(b, 0, i), Column: text(b, 1, i), Path: text(b, 2, i), Type: text(b, 3, i),
			Rows: b.Cols[4].Int64s[i], FirstSeen: micros(b.Cols[5].Int64s[i]),
		}
		if p.Path == "$" {
			documents[[2]string{p.Table, p.Column}] += p.Rows
		}
		key := [4]string{p.Table, p.Column, p.Path, p.Type}
		if other, ok := found[key]; ok {
			if p.Rows += other.Rows; other.FirstSeen.Before(p.FirstSeen) {
				p.FirstSeen = other.FirstSeen
			}
		}
		found[key] = p
	})
	var out []catalog.JSONPath
	for _, key := range slices.SortedFunc(maps.Keys(found), func(a, b [4]string) int { return slices.Compare(a[:], b[:]) }) {
		p := found[key]
		p.Frequency = float64(p.Rows) / float64(max(documents[[2]string{p.Table, p.Column}], p.Rows))
		out = append(out, p)
	}
	return out, replicaErrors(s.b.view.State(), failed)
}
