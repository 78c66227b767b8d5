package resource

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// ParseDuration is time.ParseDuration, and also accepts whole days such as 30d.
func ParseDuration(text string) (time.Duration, error) {
	days, ok := strings.CutSuffix(text, "d")
	if !ok {
		return time.ParseDuration(text)
	}
	n, err := strconv.ParseUint(days, 10, 16)
	return time.Duration(n) * 24 * time.Hour, err
}

// sizeShifts are the units of sizes, as powers of two.
var sizeShifts = map[string]int{"": 0, "K": 10, "M": 20, "G": 30, "T": 40}

// ParseSize reads a number of bytes such as 512, 1.5G or 100MB.
func ParseSize(text string) (int64, error) {
	unit := strings.TrimLeft(text, "0123456789.")
	n, err := strconv.ParseFloat(text[:len(text)-len(unit)], 64)
	shift, ok := sizeShifts[strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(unit)), "B")]
	if n = math.Ldexp(n, shift); err != nil || !ok || n > math.MaxInt64/2 {
		return 0, fmt.Errorf("%q is not a size such as 100MB", text)
	}
	return int64(n), nil
}

// Bytes is a size that prints in human-readable units.
type Bytes int64

func (n Bytes) String() string {
	for _, u := range []struct {
		size Bytes
		name string
	}{{1 << 30, "GB"}, {1 << 20, "MB"}, {1 << 10, "kB"}} {
		switch {
		case n >= u.size && n%u.size == 0:
			return fmt.Sprintf("%d %s", n/u.size, u.name)
		case n >= 10*u.size:
			return fmt.Sprintf("%d %s", (n+u.size/2)/u.size, u.name)
		case n >= u.size:
			return fmt.Sprintf("%.1f %s", float64(n)/float64(u.size), u.name)
		}
	}
	return fmt.Sprintf("%d bytes", int64(n))
}
