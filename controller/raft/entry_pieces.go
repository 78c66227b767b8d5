package raft

import (
	"bytes"
	"slices"

	"github.com/hashicorp/raft"
)

// The library's transport decodes a command in steps of pieceBytes, and copies everything that it has read in
// each step. A follower would need longer than the transport's timeout for a command of 60 MiB, and the leader
// would keep sending it. A large entry therefore travels as several entries with the same index.
const pieceBytes = 256 << 10

// splitEntries replaces each entry whose command exceeds pieceBytes with pieces that share its memory.
func splitEntries(entries []*raft.Log) []*raft.Log {
	out := make([]*raft.Log, 0, len(entries))
	for _, l := range entries {
		if len(l.Data) <= pieceBytes {
			out = append(out, l)
			continue
		}
		for data := range slices.Chunk(l.Data, pieceBytes) {
			piece := *l
			piece.Data = data
			out = append(out, &piece)
		}
	}
	return out
}

// joinEntries reverses splitEntries.
func joinEntries(entries []*raft.Log) []*raft.Log {
	out := make([]*raft.Log, 0, len(entries))
	for len(entries) > 0 {
		l, n := entries[0], 1
		for n < len(entries) && entries[n].Index == l.Index {
			n++
		}
		if n > 1 {
			pieces := make([][]byte, n)
			for i := range pieces {
				pieces[i] = entries[i].Data
			}
			l.Data = bytes.Join(pieces, nil)
		}
		out, entries = append(out, l), entries[n:]
	}
	return out
}
