package node

import (
	"context"

	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// RecoverQuorum prepares cfg.DataDir as the only controller of a cluster that has lost its quorum.
// See recovery.RecoverQuorum.
func RecoverQuorum(ctx context.Context, cfg Config, cluster string, dryRun bool) (*recovery.QuorumRecovery, error) {
	if cfg.DeepStore != "" {
		if _, err := cfg.checkDeepStore(ctx, cfg.DeepStore); err != nil {
			return nil, err
		}
	}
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
	if !dryRun {
		if err := markEncrypted(cfg.DataDir, keys); err != nil {
			return nil, err
		}
	}
	opts := recovery.QuorumRecoveryConfig{
		DataDir: controllerDir(cfg.DataDir), Cluster: cluster, Secret: cfg.Secret, Box: cipher, DryRun: dryRun, Logger: cfg.Logger,
	}
	if cfg.DeepStore != "" {
		deep, err := objstore.Open(ctx, cfg.DeepStore, objstore.Options{S3Endpoint: cfg.S3Endpoint})
		if err != nil {
			return nil, err
		}
		defer deep.Close()
		opts.DeepStore = crypt.Store(keys, deep, cfg.Encryption.AcceptClear)
	}
	return recovery.RecoverQuorum(ctx, opts)
}
