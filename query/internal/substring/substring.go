// Package substring searches byte strings in linear time.
//
// The searches of package bytes cannot be canceled, and for crafted input take time proportional to the
// product of the two lengths. Use this package wherever a user supplies the string to search for.
package substring

import (
	"bytes"
	"math/bits"
	"math/rand/v2"
)

// MaxShort is the length in bytes up to which comparing a string at every position is fast enough.
const MaxShort = 256

// Index is like bytes.Index.
func Index(s, part []byte) int {
	if len(part) <= MaxShort {
		return bytes.Index(s, part)
	}
	return search(s, part, false)
}

// LastIndex is like bytes.LastIndex.
func LastIndex(s, part []byte) int {
	if len(part) <= MaxShort {
		return bytes.LastIndex(s, part)
	}
	return search(s, part, true)
}

// Contains is like bytes.Contains.
func Contains(s, part []byte) bool { return Index(s, part) >= 0 }

// Count is like bytes.Count.
func Count(s, part []byte) (n int) {
	if len(part) <= MaxShort {
		return bytes.Count(s, part)
	}
	for at := Index(s, part); at >= 0; at = Index(s, part) {
		s, n = s[at+len(part):], n+1
	}
	return n
}

// search finds the first or last match with a rolling hash (Karp and Rabin, 1987). The random base
// and the prime modulus make collisions unlikely for any input.
func search(s, part []byte, last bool) int {
	if len(s) < len(part) || !bytes.Contains(s, part[:MaxShort]) {
		return -1
	}
	nth := func(b []byte, i int) uint64 {
		if last {
			i = len(b) - 1 - i
		}
		return uint64(b[i])
	}
	var want, have uint64
	base, power := rand.Uint64N(prime), uint64(1)
	for i := range part {
		want, have, power = mulAdd(want, base, nth(part, i)), mulAdd(have, base, nth(s, i)), mulAdd(power, base, 0)
	}
	for i, end := 0, len(s)-len(part); ; i++ {
		at := i
		if last {
			at = end - i
		}
		switch {
		case have == want && bytes.HasPrefix(s[at:], part):
			return at
		case i == end:
			return -1
		}
		have = mulAdd(have, base, mulAdd(prime-power, nth(s, i), nth(s, i+len(part))))
	}
}

const prime = 1<<61 - 1

// mulAdd returns (a*b + c) mod prime, for operands that are at most prime.
func mulAdd(a, b, c uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return (hi<<3 + lo>>61 + lo&prime + c) % prime
}
