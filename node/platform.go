package node

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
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
	// DeepStore replaces the store at Config.DeepStore. It must stay usable after Close.
	DeepStore objstore.Store
	// DisableHedging simulates a broker that has exhausted its budget for hedged requests.
	DisableHedging bool
}

func (p Platform) listen(addr string) (net.Listener, error) {
	if p.Listen != nil {
		return p.Listen(addr)
	}
	return net.Listen("tcp", addr)
}

// openDeepStore opens the deep store at uri, without encryption. It adds the S3 endpoint and the disk reserve to opt.
func (c Config) openDeepStore(ctx context.Context, uri string, opt objstore.Options) (objstore.Store, error) {
	if c.Platform.DeepStore != nil {
		return c.Platform.DeepStore, nil
	}
	opt.S3Endpoint, opt.CheckSpace = c.S3Endpoint, checkDeepStoreSpace
	return objstore.Open(ctx, uri, opt)
}

// checkDeepStoreSpace implements objstore.Options.CheckSpace.
func checkDeepStoreSpace(dir, key string, bytes int64) error {
	if slices.ContainsFunc(rowPrefixes, func(p string) bool { return strings.HasPrefix(key, p) }) {
		// A wipe replaces objects, which takes no more space once it is done.
		if _, err := os.Stat(filepath.Join(dir, key)); err != nil {
			return resource.DiskRows.CheckDir(dir, bytes)
		}
	}
	return resource.DiskArchive.CheckDir(dir, bytes)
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
