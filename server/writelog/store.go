// Package writelog presents the committed blocks of each of a table's buckets as a stream
// partition, called a write partition. The blocks come from SQL statements and from transactional
// stream ingestion (package feed).
//
// A commit is one Raft entry, which assigns row sequence numbers to its blocks. The blocks are inline
// in that entry or already in the deep store (package blockstore), so no server is needed for their
// durability. An ordinary consumer reads the write partition, so replication, sealing and merging
// work as they do for streams.
package writelog

import (
	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/instance"
)

// Store gives a server access to written blocks. It is safe for concurrent use.
type Store struct {
	*blockstore.Reader
	env *instance.Env
}

// NewStore returns a store that reads blocks with r.
func NewStore(env *instance.Env, r *blockstore.Reader) *Store { return &Store{Reader: r, env: env} }

// Source returns a table's write partitions as a stream.
func (s *Store) Source(table uint32) ingest.Source { return &writeSource{s, table} }
