package fragcodec

import (
	"errors"

	"github.com/alluviumdb/alluvium/query/plan"
)

// maxKeyBytes bounds the constants in a cache key. No statement is charged for a key, and a server builds
// some keys once for each segment.
const maxKeyBytes = 1 << 20

// ErrKeyTooLarge reports that an expression has too many bytes of constants to be cached.
var ErrKeyTooLarge = errors.New("the constants are too large for a cache key")

// hasRoom reports whether a constant of about n bytes may be appended. Otherwise, it records an error.
func (enc *encoder) hasRoom(n int) bool {
	if enc.isKey && len(enc.dst)+n > maxKeyBytes {
		enc.err = ErrKeyTooLarge
		return false
	}
	return true
}

// AppendExpr appends the canonical encoding of an expression, for use as a cache key. The key does
// not cover the referenced columns' identities, the dialect or the time zone. The error is ErrKeyTooLarge
// if constants would take the key beyond about 1 MiB.
func AppendExpr(dst []byte, e plan.Expr) ([]byte, error) {
	enc := encoder{dst: dst, isKey: true}
	enc.expr(e)
	return enc.dst, enc.err
}

// AppendLeaf is like AppendExpr for a leaf. It omits output names and the rows of build sides.
func AppendLeaf(dst []byte, l *plan.Leaf) ([]byte, error) {
	enc := encoder{dst: dst, isKey: true}
	enc.leaf(l)
	return enc.dst, enc.err
}

// AppendPushdown is like AppendExpr for a GroupPushdown.
func AppendPushdown(dst []byte, x *plan.GroupPushdown) ([]byte, error) {
	enc := encoder{dst: dst, isKey: true}
	enc.pushdown(x)
	return enc.dst, enc.err
}
