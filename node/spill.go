package node

import (
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// openSpill opens the spill directory that all roles of the process share. The port of addr names
// the directory if there is no DataDir. If the default directory is unusable, the process starts
// with spilling disabled.
func (n *Node) openSpill(addr net.Addr) (*resource.Spill, error) {
	if n.cfg.SpillBytes < 0 || n.spillDir != nil {
		return n.spillDir, nil
	}
	dir := n.cfg.SpillDir
	switch {
	case dir != "":
	case n.cfg.DataDir != "":
		dir = filepath.Join(n.cfg.DataDir, "spill")
	default:
		_, port, _ := net.SplitHostPort(addr.String())
		dir = filepath.Join(os.TempDir(), "alluvium-spill-"+port)
	}
	s, err := n.openSpillDir(dir)
	if err != nil && n.cfg.SpillDir == "" {
		n.log.Warn("spilling to disk is disabled; set --spill-dir to a writable directory", "err", err)
		return nil, nil
	}
	n.spillDir = s
	return s, err
}

func (n *Node) openSpillDir(dir string) (*resource.Spill, error) {
	monitor := n.disk
	if monitor == nil || n.cfg.SpillDir != "" {
		// The directory may be on another disk, whose faults affect only the queries that spill.
		if err := vfs.OS.MkdirAll(dir); err != nil {
			return nil, fmt.Errorf("could not access the spill directory: %w", err)
		}
		monitor = n.monitorDisk("spill", dir)
	}
	return resource.OpenSpill(crypt.Temporary(n.keys, monitor.At(resource.DiskTemporary).FS(vfs.OS), crypt.Appendable), dir, n.cfg.SpillBytes)
}
