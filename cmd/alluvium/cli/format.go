package cli

import (
	"fmt"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/plural"
)

// FormatCount formats an integer with thousands separators, such as "1,500".
func FormatCount(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// CountOf is like plural.Count, but adds thousands separators, as in "1,500 rows".
func CountOf[N plural.Integer](n N, noun string) string {
	return FormatCount(int64(n)) + " " + plural.Form(n, noun, noun+"s")
}

// FormatBytes formats a size in decimal units, such as "2.0 kB".
func FormatBytes(n int64) string {
	const unit = 1000
	switch {
	case n < unit:
		return fmt.Sprintf("%d B", n)
	case n < unit*unit:
		return fmt.Sprintf("%.1f kB", float64(n)/unit)
	case n < unit*unit*unit:
		return fmt.Sprintf("%.1f MB", float64(n)/(unit*unit))
	}
	return fmt.Sprintf("%.2f GB", float64(n)/(unit*unit*unit))
}
