package segment

import "github.com/alluviumdb/alluvium/internal/column"

// ValueHash returns the hash of v for indexes. It is CellHasher's hash without the
// per-column seed. Equal values of one type have equal hashes. The function is part of the segment
// format, so it must not change.
func ValueHash(v column.Value) uint64 { return mix64(canonical(v)) }

// valueHasher has a zero seed, so it computes ValueHash.
var valueHasher CellHasher

// ValueHashes sets dst[i] to the ValueHash of row i of v. Entries for NULL rows are unspecified.
func ValueHashes(v *column.Vector, dst []uint64) { valueHasher.Vector(v, dst) }
