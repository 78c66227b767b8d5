package plan

// AppendExpr appends the canonical encoding of an expression, for use as a cache key. The key does
// not cover the referenced columns' identities, the dialect or the time zone.
func AppendExpr(dst []byte, e Expr) ([]byte, error) {
	w := encoder{dst: dst}
	w.expr(e)
	return w.dst, w.err
}
