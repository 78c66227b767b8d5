package simd

import "fmt"

// Level is a SIMD instruction set. Each level includes the lower ones.
type Level uint8

// The SIMD levels, in ascending order.
const (
	Plain  Level = iota // portable scalar code
	AVX2                // 256-bit registers
	AVX512              // 512-bit registers
)

// String returns the level's name. ParseLimit accepts it, except that Plain is "off" there.
func (l Level) String() string { return [...]string{"plain", "avx2", "avx512"}[l] }

// ParseLimit parses "off", "avx2" or "avx512" as the highest level to use. "auto" and "" allow
// every level that the processor supports.
func ParseLimit(s string) (Level, error) {
	l := Plain
	switch s {
	case "", "auto":
		return Highest(), nil
	case "off":
		return Plain, nil
	case "avx2":
		l = AVX2
	case "avx512":
		l = AVX512
	default:
		return 0, fmt.Errorf("invalid simd level %q: it must be auto, off, avx2 or avx512", s)
	}
	if l > Highest() {
		return 0, fmt.Errorf("simd level %q was requested, but this build supports at most %s on %s", s, Highest(), Processor())
	}
	return l, nil
}
