package syntax

import (
	"strings"

	"github.com/alluviumdb/alluvium/query/sql"
)

func Clip(s string) string {
	if len(s) > 500 {
		return strings.ToValidUTF8(s[:500], "") + "…"
	}
	return s
}

// maxShaped bounds the part of a statement that its shape is made of.
const maxShaped = 10_000

// ShapeOf returns the shape by which a statement is known.
func ShapeOf(text string) string { return Clip(sql.Shape(text[:min(len(text), maxShaped)])) }
