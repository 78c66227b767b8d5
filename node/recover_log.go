package node

import (
	"context"
	"path/filepath"

	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/recovery"
)

// RecoverController replaces the corrupt Raft log of a single controller with one that starts at
// the last intact state.
func RecoverController(ctx context.Context, cfg Config) (*raft.Recovery, error) {
	unlock, err := lockDataDir(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	keys, cipher, err := cfg.openLogCipher(ctx)
	if err != nil {
		return nil, err
	}
	defer keys.Close()
	if err := markEncrypted(cfg.DataDir, keys); err != nil {
		return nil, err
	}
	return recovery.Recover(controllerDir(cfg.DataDir), cipher, cfg.Logger)
}

func controllerDir(dataDir string) string { return filepath.Join(dataDir, "controller") }
