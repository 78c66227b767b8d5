package pinotfn

import (
	"bytes"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"encoding/binary"
	"hash/adler32"
	"hash/crc32"
	"math/big"
	"math/bits"
	"slices"
	"sync"

	"github.com/go-faster/city"
	"github.com/twmb/murmur3"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sketch"
)

// registerPinotHashes registers digests, which return hexadecimal strings, and hashes, which return
// signed integers.
func registerPinotHashes(r *fn.Registry) {
	for name, digest := range map[string]func(b []byte) []byte{
		"sha":    func(b []byte) []byte { s := sha1.Sum(b); return s[:] },
		"sha224": func(b []byte) []byte { s := sha3.Sum224(b); return s[:] }, // Pinot uses SHA-3 here
		"sha256": func(b []byte) []byte { s := sha256.Sum256(b); return s[:] },
		"sha512": func(b []byte) []byte { s := sha512.Sum512(b); return s[:] },
		"md5":    func(b []byte) []byte { s := md5.Sum(b); return s[:] },
		"md2":    md2,
	} {
		r.PinotRow(name+"(bytea) text", func(c *fn.Call, i int) error { return putHex(c, digest(c.Bytes(0, i))) })
	}
	registerHash32(r, "adler32", adler32.Checksum, false)
	registerHash32(r, "crc32", crc32.ChecksumIEEE, false)
	registerHash32(r, "crc32c", crc32c.Sum, false)
	registerHash32(r, "murmurhash2", func(b []byte) uint32 { return sketch.Murmur2(b, 0x9747b28c) }, true)
	for name, xorFirst := range map[string]bool{"fnv1": false, "fnv1a": true} {
		registerHash32(r, name+"hash32", func(b []byte) uint32 { return fnvOf[uint32](b, 0x811c9dc5, 0x01000193, xorFirst) }, true)
		for _, sig := range []string{"hash64(bytea) int8", "hash64utf8(text) int8"} {
			r.PinotRow(name+sig, func(c *fn.Call, i int) error {
				return c.PutInt64(int64(fnvOf[uint64](c.Bytes(0, i), 0xcbf29ce484222325, 0x100000001b3, xorFirst)))
			})
		}
	}
	registerMurmur(r)
	registerCity(r)
}

// registerHash32 registers name(bytea) and, if utf8 is true, nameUTF8(text).
func registerHash32(r *fn.Registry, name string, hash func([]byte) uint32, utf8 bool) {
	f := func(c *fn.Call, i int) error { return c.PutInt32(int32(hash(c.Bytes(0, i)))) }
	r.PinotRow(name+"(bytea) int4", f)
	if utf8 {
		r.PinotRow(name+"utf8(text) int4", f)
	}
}

func fnvOf[T uint32 | uint64](b []byte, h, prime T, xorFirst bool) T {
	for _, c := range b {
		if xorFirst {
			h = (h ^ T(c)) * prime
		} else {
			h = h*prime ^ T(c)
		}
	}
	return h
}

func putWords(c *fn.Call, order binary.AppendByteOrder, first, second uint64) error {
	c.Out.Data = order.AppendUint64(order.AppendUint64(c.Out.Data, first), second)
	return c.EndRow()
}

func registerMurmur(r *fn.Registry) {
	for _, sig := range optionalSignatures("murmurhash2bit64", "bytea", "int8", "int4") {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			seed := uint32(0xe17a1465)
			if len(c.Args) > 1 {
				seed = uint32(c.Int32(1, i))
			}
			return c.PutInt64(int64(sketch.Murmur2Wide(c.Bytes(0, i), seed)))
		})
	}
	r.PinotRow("murmurhash3bit32(bytea,int4) int4", func(c *fn.Call, i int) error {
		return c.PutInt32(int32(murmur3.SeedSum32(uint32(c.Int32(1, i)), c.Bytes(0, i))))
	})
	final := func(c *fn.Call, i int) (uint64, uint64) {
		return murmur3.SeedSum128(uint64(c.Int32(1, i)), uint64(c.Int32(1, i)), c.Bytes(0, i))
	}
	r.PinotRow("murmurhash3bit64(bytea,int4) int8", func(c *fn.Call, i int) error { h, _ := final(c, i); return c.PutInt64(int64(h)) })
	r.PinotRow("murmurhash3bit128(bytea,int4) bytea", func(c *fn.Call, i int) error {
		first, second := final(c, i)
		return putWords(c, binary.LittleEndian, first, second)
	})
	upper := func(c *fn.Call, i int) int32 {
		h, _ := earlyMurmur3(c.Bytes(0, i), c.Int32(1, i))
		return int32(h >> 32)
	}
	r.PinotRow("murmurhash3x64bit32(bytea,int4) int4", func(c *fn.Call, i int) error { return c.PutInt32(upper(c, i)) })
	// Despite the name, Pinot returns the 32-bit hash here, widened to a LONG.
	r.PinotRow("murmurhash3x64bit64(bytea,int4) int8", func(c *fn.Call, i int) error { return c.PutInt64(int64(upper(c, i))) })
	r.PinotRow("murmurhash3x64bit128(bytea,int4) bytea", func(c *fn.Call, i int) error {
		first, second := earlyMurmur3(c.Bytes(0, i), c.Int32(1, i))
		return putWords(c, binary.BigEndian, first, second)
	})
}

// earlyMurmur3 is the pre-release x64 variant of MurmurHash3, with sign-extended tail bytes.
func earlyMurmur3(b []byte, seed int32) (uint64, uint64) {
	h1, h2 := 0x9368e53c2f6af274^uint64(seed), 0x586dcd208f7cd3fd^uint64(seed)
	c1, c2, size := uint64(0x87c37b91114253d5), uint64(0x4cf5ad432745937f), uint64(len(b))
	for ; len(b) > 0; b = b[min(16, len(b)):] {
		var k [2]uint64
		if len(b) >= 16 {
			k = [2]uint64{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
		} else {
			for at, c := range b {
				k[at/8] ^= uint64(int8(c)) << (at % 8 * 8)
			}
		}
		h1 = h1 ^ bits.RotateLeft64(k[0]*c1, 23)*c2 + h2
		h2 = bits.RotateLeft64(h2, 41) ^ bits.RotateLeft64(k[1]*c2, 23)*c1 + h1
		h1, h2, c1, c2 = h1*3+0x52dce729, h2*3+0x38495ab5, c1*5+0x7b7d159c, c2*5+0x6bce6396
	}
	h2 ^= size
	h1, h2 = mix64(h1+h2), mix64(h1+2*h2)
	return h1 + h2, h1 + 2*h2
}

func registerCity(r *fn.Registry) {
	r.PinotRow("cityhash32(bytea) int8", func(c *fn.Call, i int) error { return c.PutInt64(int64(int32(city.Hash32(c.Bytes(0, i))))) })
	for _, sig := range optionalSignatures("cityhash64", "bytea", "int8", "int8", "int8") {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			switch len(c.Args) {
			case 2:
				return c.PutInt64(int64(city.Hash64WithSeed(c.Bytes(0, i), uint64(c.Int64(1, i)))))
			case 3:
				return c.PutInt64(int64(city.Hash64WithSeeds(c.Bytes(0, i), uint64(c.Int64(1, i)), uint64(c.Int64(2, i)))))
			}
			return c.PutInt64(int64(city.Hash64(c.Bytes(0, i))))
		})
	}
	r.PinotRow("cityhash128(bytea) bytea", func(c *fn.Call, i int) error {
		h := city.Hash128(c.Bytes(0, i))
		return putWords(c, binary.BigEndian, h.Low, h.High)
	})
}

// md2Table is the substitution table of MD2 (RFC 1319): a shuffle of the values 0 to 255 that uses
// the digits of π as its random source.
var md2Table = sync.OnceValue(func() (table [256]byte) {
	digits := digitsOfPi(730)
	var draw func(n int) int // returns a uniform number in [0, n), consuming digits
	draw = func(n int) int {
		x, span := 0, 1
		for ; span < n; span *= 10 {
			x, digits = 10*x+int(digits[0]-'0'), digits[1:]
		}
		if x >= span/n*n {
			return draw(n)
		}
		return x % n
	}
	for i := 1; i < len(table); i++ {
		j := draw(i + 1)
		table[i] = table[j]
		table[j] = byte(i)
	}
	return table
})

// digitsOfPi computes π to n decimal places with the series 2(1 + 1/3 + 1·2/(3·5) + …). The
// last few digits are inexact.
func digitsOfPi(n int64) string {
	sum, term := new(big.Int), new(big.Int).Exp(big.NewInt(10), big.NewInt(n), nil)
	term.Lsh(term, 1)
	for k := int64(1); term.Sign() > 0; k++ {
		sum.Add(sum, term)
		term.Quo(term.Mul(term, big.NewInt(k)), big.NewInt(2*k+1))
	}
	return sum.String()
}

func md2(b []byte) []byte {
	const size = 16
	table, pad := md2Table(), size-len(b)%size
	var state [3 * size]byte
	absorb := func(block []byte) {
		for j, c := range block {
			state[size+j], state[2*size+j] = c, c^state[j]
		}
		for round, t := byte(0), byte(0); round < 18; round, t = round+1, t+round {
			for j := range state {
				state[j] ^= table[t]
				t = state[j]
			}
		}
	}
	var check [size]byte
	for block := range slices.Chunk(slices.Concat(b, bytes.Repeat([]byte{byte(pad)}, pad)), size) {
		for j, c := range block {
			check[j] ^= table[c^check[(j+size-1)%size]]
		}
		absorb(block)
	}
	absorb(check[:])
	return state[:size]
}
