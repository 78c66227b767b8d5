package textfn

import (
	"encoding/binary"
	"math/bits"

	"github.com/alluviumdb/alluvium/query/fn"
)

// registerHashText registers hashtext and hashtextextended. Applications use these hashes as
// advisory lock keys, so the results must match those of PostgreSQL on a little-endian machine.
func registerHashText(r *fn.Registry) {
	r.Row("hashtext(text) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(lookup3(c.Bytes(0, i), 0))) })
	r.Row("hashtextextended(text,int8) int8", func(c *fn.Call, i int) error {
		return c.PutInt64(int64(lookup3(c.Bytes(0, i), uint64(c.Int64(1, i)))))
	})
}

// lookup3 is PostgreSQL's variant of Bob Jenkins's hash function of that name.
func lookup3(key []byte, seed uint64) uint64 {
	start := 0x9e3779b9 + uint32(len(key)) + 3923095
	s := [3]uint32{start, start, start}
	mix := func() {
		for i, shift := range [...]int{4, 6, 8, 16, 19, 4} {
			x, y, z := i%3, (i+1)%3, (i+2)%3
			s[x] = (s[x] - s[z]) ^ bits.RotateLeft32(s[z], shift)
			s[z] += s[y]
		}
	}
	if seed != 0 {
		s[0] += uint32(seed >> 32)
		s[1] += uint32(seed)
		mix()
	}
	for ; len(key) >= 12; key = key[12:] {
		for i := range s {
			s[i] += binary.LittleEndian.Uint32(key[4*i:])
		}
		mix()
	}
	var tail [12]byte
	copy(tail[:], key)
	s[0] += binary.LittleEndian.Uint32(tail[:])
	s[1] += binary.LittleEndian.Uint32(tail[4:])
	s[2] += binary.LittleEndian.Uint32(tail[8:]) << 8
	for i, shift := range [...]int{14, 11, 25, 16, 4, 14, 24} {
		x, y := (i+2)%3, (i+1)%3
		s[x] = (s[x] ^ s[y]) - bits.RotateLeft32(s[y], shift)
	}
	return uint64(s[1])<<32 | uint64(s[2])
}
