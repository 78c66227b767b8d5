package syntax

import (
	"strings"

	"github.com/alluviumdb/alluvium/query/sql"
)

// Clip truncates a string to 500 bytes and marks the truncation.
func Clip(s string) string { return ClipTo(s, 500) }

// ClipTo is like Clip with another limit in bytes.
func ClipTo(s string, limit int) string {
	if len(s) > limit {
		return strings.ToValidUTF8(s[:limit], "") + "…"
	}
	return s
}

// maxFingerprintBytes bounds the bytes of a statement that contribute to its fingerprint.
const maxFingerprintBytes = 10_000

// ShapeOf returns the fingerprint of a statement: its truncated text without constants and
// comments.
func ShapeOf(text string) string { return Clip(sql.Shape(text[:min(len(text), maxFingerprintBytes)])) }
