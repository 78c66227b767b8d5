package node

import (
	"net"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/certs"
	"github.com/alluviumdb/alluvium/server/streams"
)

// Platform replaces the network, the disk and the external services of a node, so that
// test/simulation can run the production wiring under faults. A nil field selects the real one.
type Platform struct {
	// Listen opens every listener of the node.
	Listen func(addr string) (net.Listener, error)
	// Dial connects to other nodes. It bypasses TLS.
	Dial certs.Dialer
	// ServerFS holds the data directory of a server.
	ServerFS vfs.FS
	// DiskFault runs as part of every local write, including those of Raft; see disk.Config.Fault.
	DiskFault func(isSync bool) error
	// OpenSource opens the stream of a table.
	OpenSource streams.OpenSource
	// DeepStoreHooks are called around every operation on the deep store.
	DeepStoreHooks *objstore.Hooks
	// DisableHedging simulates a broker that has exhausted its budget for hedged requests.
	DisableHedging bool
}

func (p Platform) listen(addr string) (net.Listener, error) {
	if p.Listen != nil {
		return p.Listen(addr)
	}
	return net.Listen("tcp", addr)
}

func (p Platform) wrapDeepStore(store objstore.Store) objstore.Store {
	if p.DeepStoreHooks != nil {
		return objstore.WithHooks(store, *p.DeepStoreHooks)
	}
	return store
}

// dialer returns the function that connects to other nodes. Nil means plain TCP.
func (n *Node) dialer() certs.Dialer {
	if dial := n.cfg.Platform.Dial; dial != nil {
		return dial
	}
	return n.tls.Dialer()
}

func (n *Node) sourceOpener() streams.OpenSource {
	if open := n.cfg.Platform.OpenSource; open != nil {
		return open
	}
	return n.references().Open
}
