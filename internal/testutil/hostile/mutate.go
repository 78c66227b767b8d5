package hostile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

// Bytes is a test input that is printed in abbreviated form, as a prefix and a length.
type Bytes []byte

func (b Bytes) String() string {
	if len(b) <= 200 {
		return fmt.Sprintf("%q", []byte(b))
	}
	return fmt.Sprintf("%q… (%d bytes)", []byte(b[:60]), len(b))
}

// Pick returns a random element of a list that is not empty.
func Pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

var hugeLengths = []uint64{1 << 16, 1 << 24, 1 << 27, 1 << 30, math.MaxInt32, 1 << 31, math.MaxUint32, 1 << 40, math.MaxInt64, math.MaxUint64}

// Mutate returns a copy of a valid encoding with one to three defects: it is truncated, has bits
// flipped, declares huge lengths, or repeats or lacks a part.
func Mutate(rng *rand.Rand, valid []byte) []byte {
	b := bytes.Clone(valid)
	for range 1 + rng.IntN(3)*rng.IntN(2) {
		if len(b) == 0 {
			break
		}
		b = mutateAt(rng, b, rng.IntN(len(b)))
	}
	return b
}

func mutateAt(rng *rand.Rand, b []byte, at int) []byte {
	length, end := Pick(rng, hugeLengths), min(at+1+rng.IntN(8), len(b))
	switch rng.IntN(11) {
	case 0:
		return b[:at]
	case 1, 2:
		b[at] ^= 1 << rng.IntN(8)
	case 3:
		b[at] = Pick(rng, []byte{0, 1, 0x1f, 0x7f, 0x80, 0xff})
	case 4:
		copy(b[at:], binary.LittleEndian.AppendUint32(nil, uint32(length)))
	case 5:
		copy(b[at:], binary.BigEndian.AppendUint32(nil, uint32(length)))
	case 6:
		return slices.Replace(b, at, at+1, binary.AppendUvarint(nil, length)...)
	case 7:
		copy(b[at:], binary.AppendVarint(nil, int64(length)))
	case 8:
		return slices.Insert(b, at, bytes.Repeat(b[at:end], 1<<rng.IntN(14))...)
	case 9:
		return slices.Delete(b, at, end)
	case 10: // for text formats: replace the next run of digits
		from := at + max(bytes.IndexAny(b[at:], "0123456789"), 0)
		to := len(b) - len(bytes.TrimLeft(b[from:], "0123456789"))
		return slices.Replace(b, from, to, []byte(Pick(rng, numbers))...)
	}
	return b
}
