package scatter

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// split chooses range partitioning for a stage, or returns nil. It looks for the largest input
// whose segments have nearly disjoint key ranges, as with a sorted column. Partitioning along those
// ranges keeps most rows on the server that reads them.
func (r *gatherRun) split(ctx *fn.Context, s *stage) *plan.Split {
	ports := plan.Ports(s.root)
	if ports[0].Mode == plan.Range { // such a stage has no other input
		return evenSplit(ports[0].Ranges, len(r.servers))
	}
	var spans []routing.Span
	key := 0
	for k := range ports[0].Keys {
		if slices.ContainsFunc(ports, func(p *plan.Redistribute) bool { return k >= len(p.Keys) || !isIntegerExpr(p.Keys[k]) }) {
			continue
		}
		for _, p := range ports {
			if found := r.spans(ctx, p, k); rowsOf(found) > rowsOf(spans) {
				spans, key = found, k
			}
		}
	}
	if len(spans) == 0 { // saves counting the rows
		return nil
	}
	return splitOf(key, spans, r.servers, r.largestScan(s))
}

// largestScan returns the most sealed rows that a scan reads for s, either directly or through other stages.
func (r *gatherRun) largestScan(s *stage) (rows int64) {
	feeding := []*stage{s}
	for i := 0; i < len(feeding); i++ {
		for _, from := range r.stages {
			if slices.ContainsFunc(from.to, func(t *target) bool { return t.stage == feeding[i] }) && !slices.Contains(feeding, from) {
				feeding = append(feeding, from)
			}
		}
	}
	for _, scan := range r.scans {
		if scan.to != nil && slices.Contains(feeding, scan.to.stage) {
			rows = max(rows, scan.run.src.router.Rows(r.ctx, scan.run.src.st, scan.run.leaf))
		}
	}
	return rows
}

// maxUnrangedRatio is how many times larger an input of a stage may be than the one that provides the key ranges. The
// ranges of a small dimension keep few rows local, and most facts may refer to its oldest or newest keys.
const maxUnrangedRatio = 5

// evenSplit assigns the numbers below ranges to the servers, in ascending order.
func evenSplit(ranges, servers int) *plan.Split {
	s := &plan.Split{Owners: []int{0}}
	for i := 1; i < ranges; i++ {
		s.Bounds, s.Owners = append(s.Bounds, int64(i)), append(s.Owners, i*servers/ranges)
	}
	return s
}

func isIntegerExpr(e plan.Expr) bool { return isIntegerType(e.Type()) }

func isIntegerType(t schema.Type) bool {
	return t.ID != schema.TypeNumeric && (t.Kind() == schema.KindInt32 || t.Kind() == schema.KindInt64)
}

// spans returns the sorted min/max ranges of the column p.Keys[key] in the segments that feed the
// exchange p. It returns nil unless the ranges are nearly disjoint.
func (r *gatherRun) spans(ctx *fn.Context, p *plan.Redistribute, key int) (out []routing.Span) {
	for _, scan := range r.scans {
		if scan.to == nil || scan.to.by != p || scan.run.sharedOnly != nil {
			continue
		}
		col := cmp.Or(scan.run.leaf.ColumnOf(p.Keys[key]), scan.finalizedTimeColumn(ctx, p.Keys[key]))
		if col == nil {
			return nil
		}
		out = append(out, scan.run.src.router.Spans(ctx, scan.run.src.st, scan.run.leaf, col, scan.parts)...)
	}
	slices.SortFunc(out, func(a, b routing.Span) int { return cmp.Or(cmp.Compare(a.Min, b.Min), cmp.Compare(a.Max, b.Max)) })
	if !nearlyDisjoint(out) {
		return nil
	}
	return out
}

// finalizedTimeColumn returns the column that key, an expression over the output of s, truncates with date_trunc, if
// servers finalize the groups of s. The column's bounds then keep most of these groups on their servers.
func (s *scan) finalizedTimeColumn(ctx *fn.Context, key plan.Expr) *plan.LeafCol {
	leaf := s.run.leaf
	if out, ok := key.(*plan.ColRef); ok && s.pushdown != nil && !leaf.HasPolicy && out.Index < len(leaf.GroupBy) {
		if ref, width := timeBucket(ctx, leaf.GroupBy[out.Index]); width > 0 && ref.Typ.ID == out.Typ.ID && leaf.Cols[ref.Index].ID != 0 {
			return &leaf.Cols[ref.Index]
		}
	}
	return nil
}

func rowsOf(spans []routing.Span) (n int64) {
	for i := range spans {
		n += spans[i].Rows
	}
	return n
}

// nearlyDisjoint reports whether sorted spans overlap by at most 5%.
func nearlyDisjoint(spans []routing.Span) bool {
	width, common := 0.0, 0.0
	for i, s := range spans {
		width += float64(s.Max) - float64(s.Min) + 1
		if i > 0 {
			common += max(float64(min(spans[i-1].Max, s.Max))-float64(s.Min)+1, 0)
		}
	}
	return common <= width/20
}

// splitOf builds a range partitioning that assigns each segment's min/max range in spans to the
// server that scans the segment. It returns nil if a server would get more than 1.5 times the mean
// row count, or if the spans have far fewer rows than largestInput.
func splitOf(key int, spans []routing.Span, servers []string, largestInput int64) *plan.Split {
	if len(spans) == 0 || largestInput > maxUnrangedRatio*rowsOf(spans) {
		return nil
	}
	s := &plan.Split{Key: key}
	rows := make([]int64, len(servers))
	for _, x := range spans {
		owner := slices.Index(servers, x.Instance)
		rows[owner] += x.Rows
		if n := len(s.Owners); n > 0 && s.Owners[n-1] == owner {
			continue
		}
		s.Owners = append(s.Owners, owner)
		if len(s.Owners) > 1 {
			s.Bounds = append(s.Bounds, x.Min)
		}
	}
	if slices.Max(rows)*int64(2*len(servers)) > 3*rowsOf(spans) {
		return nil
	}
	return s
}
