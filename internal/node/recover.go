package node

import (
	"context"
	"path/filepath"

	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/recovery"
)

// RecoverController makes the damaged log of the lone controller in a data folder
// usable again: it begins with the last good state.
func RecoverController(ctx context.Context, cfg Config) (*raft.Recovery, error) {
	unlock, err := lockFolder(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	keys, box, err := cfg.box(ctx)
	if err != nil {
		return nil, err
	}
	defer keys.Close()
	if err := markFolder(cfg.DataDir, keys); err != nil {
		return nil, err
	}
	return recovery.Recover(controllerDir(cfg.DataDir), box, cfg.Logger)
}

// controllerDir is the controller's part of a data folder.
func controllerDir(dataDir string) string { return filepath.Join(dataDir, "controller") }
