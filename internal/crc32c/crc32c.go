// Package crc32c computes CRC-32C (Castagnoli, RFC 3720), the checksum of segments, journals, write
// blocks, the Raft log and snapshots.
package crc32c

import (
	"hash"
	"hash/crc32"
)

var table = crc32.MakeTable(crc32.Castagnoli)

// Sum returns the checksum of b.
func Sum(b []byte) uint32 { return crc32.Update(0, table, b) }

// Update extends the checksum crc with b.
func Update(crc uint32, b []byte) uint32 { return crc32.Update(crc, table, b) }

// New returns a streaming checksum.
func New() hash.Hash32 { return crc32.New(table) }
