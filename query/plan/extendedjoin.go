package plan

import (
	"math"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// extendJoin applies the ASOF, SEQUENCED, SEMI or ANTI keyword, which the parser records outside
// the syntax tree.
func (b *binder) extendJoin(item *joinItem, j *pg.JoinExpr) error {
	e := b.joinExtension(j)
	word := e.Text
	if word == "" {
		return nil
	}
	name := strings.ToUpper(word) + " JOIN"
	item.tolerance = e.Tolerance
	switch {
	case j.IsNatural:
		return sqlerr.Unsupported("NATURAL " + name)
	case item.kind != JoinInner && item.kind != JoinLeft:
		return sqlerr.Unsupported("RIGHT or FULL " + name)
	case word == "asof":
		item.asof = true
	case word == "sequenced" && item.kind != JoinInner:
		return sqlerr.Unsupported("LEFT " + name)
	case word == "sequenced":
		item.sequenced = true
	case word == "semi":
		item.kind = JoinSemi
	default:
		item.kind = JoinAnti
	}
	return nil
}

// joinExtension returns the parser extension of a join. JoinExpr has no position, so the extension
// is identified by being between the two inputs.
func (b *binder) joinExtension(j *pg.JoinExpr) sql.Extension {
	for at, e := range b.stmt.Extensions {
		if e.Kind != sql.ExtJoin {
			continue
		}
		_, end := extent(j.Larg)
		start, _ := extent(j.Rarg)
		if end < at && at < start {
			return e
		}
	}
	return sql.Extension{}
}

// extent returns the first and the last position in a part of a syntax tree.
func extent(n *pg.Node) (first, last int) {
	first = math.MaxInt
	if n == nil {
		return first, last
	}
	walkSyntax(n.ProtoReflect(), func(m protoreflect.Message) {
		fd := m.Descriptor().Fields().ByName("location")
		if fd == nil || !m.Has(fd) {
			return
		}
		if at := int(m.Get(fd).Int()); at > 0 {
			first, last = min(first, at), max(last, at)
		}
	})
	return first, last
}

// extendedJoin plans ASOF, SEMI and ANTI JOIN. Predicates on the right side alone are applied
// before matching.
func (p *planner) extendedJoin(j *joinItem, where []Expr, outer *outerLink) (Node, *layout, error) {
	lrels, rrels := relsOf(j.left), relsOf(j.right)
	all := lrels.union(rrels)
	if len(dependsOn(j.right, lrels)) > 0 {
		return nil, nil, sqlerr.Unsupported("LATERAL in an ASOF, SEMI or ANTI JOIN")
	}
	keepsAll := j.kind == JoinLeft || j.kind == JoinAnti // left rows that fail ON are preserved
	var lown, rown, on, above []Expr
	for _, c := range where {
		if lrels.containsAll(all.used(c)) && p.pushesPastJoin(c) {
			lown = append(lown, c)
		} else {
			above = append(above, c)
		}
	}
	for _, c := range j.on {
		used := all.used(c)
		switch {
		case len(used) > 0 && rrels.containsAll(used):
			rown = append(rown, c)
		case len(used) > 0 && lrels.containsAll(used) && !keepsAll:
			lown = append(lown, c)
		default:
			on = append(on, c)
		}
	}
	ln, ll, err := p.planFrom([]fromItem{j.left}, lown, outer)
	if err != nil {
		return nil, nil, err
	}
	rn, rl, err := p.planFrom([]fromItem{j.right}, rown, outer)
	if err != nil {
		return nil, nil, err
	}
	join, l, err := p.join(j.kind, ln, ll, lrels, rn, rl, rrels, on)
	if err != nil {
		return nil, nil, err
	}
	var n Node = join
	if j.asof {
		if err := join.extractAsof(); err != nil {
			return nil, nil, err
		}
	} else {
		join.Out = join.Out[:len(ln.Columns())]
		n, l = p.fuse(join, ll)
	}
	n, err = p.filter(n, l, above)
	return n, l, err
}

// extractAsof moves the first inequality of Residual to Asof. The other predicates restrict the
// candidate rows.
func (j *Join) extractAsof() error {
	conds := Conjuncts(j.Residual)
	for i, c := range conds {
		if x, ok := j.inequality(c); ok {
			j.Asof, j.Residual = &x, conjoin(append(conds[:i:i], conds[i+1:]...))
			return nil
		}
	}
	return sqlerr.New(sqlerr.SyntaxError, "ASOF JOIN requires an inequality between columns of both sides").
		WithHint("For example: ON a.symbol = b.symbol AND a.at >= b.at.")
}
