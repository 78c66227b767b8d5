package node

import (
	"context"
	"errors"
	"io"

	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
)

const maxDryRunRetries = 2

// Restore initializes the data directory of a new cluster's first controller from the archive in
// the deep store. cluster is the ID of the lost cluster, and may be "" if only one is archived. If
// dry is true, nothing is written.
func Restore(ctx context.Context, cfg Config, cluster string, dry bool) (*recovery.Restored, error) {
	read := func(deep objstore.Store) (*state.State, error) { return archive.Read(ctx, deep, cluster, cfg.Secret) }
	res, err := bootstrapFromState(ctx, cfg, dry, read)
	// A dry run can race with a running cluster, which may archive a newer state and delete files
	// that only the older state needs. If rows appear to be missing, retry as long as a newer
	// archived state is found.
	for retries := 0; dry && err == nil && res.MissingRows() > 0 && retries < maxDryRunRetries; retries++ {
		index := res.Index
		if res, err = bootstrapFromState(ctx, cfg, dry, read); err == nil && res.Index == index {
			break
		}
	}
	return res, err
}

// Import is like Restore, but reads the cluster state from an export.
func Import(ctx context.Context, cfg Config, r io.Reader, dry bool) (*recovery.Restored, error) {
	return bootstrapFromState(ctx, cfg, dry, func(objstore.Store) (*state.State, error) { return state.Import(r) })
}

// OpenDeepStore opens cfg.DeepStore with its encryption keys, for a command that only reads it.
func OpenDeepStore(ctx context.Context, cfg Config) (_ objstore.Store, _ *keyring.Ring, closeStore func(), _ error) {
	if _, err := cfg.checkDeepStore(ctx, cfg.DeepStore); err != nil {
		return nil, nil, nil, err
	}
	keys, err := cfg.openKeyring()
	if err != nil {
		return nil, nil, nil, err
	}
	deep, err := objstore.Open(ctx, cfg.DeepStore, objstore.Options{S3Endpoint: cfg.S3Endpoint, ReadOnly: true})
	if err != nil {
		keys.Close()
		return nil, nil, nil, err
	}
	return crypt.Store(keys, deep, cfg.Encryption.AcceptClear), keys, func() {
		deep.Close()
		keys.Close()
	}, nil
}

func bootstrapFromState(ctx context.Context, cfg Config, dry bool, read func(objstore.Store) (*state.State, error)) (*recovery.Restored, error) {
	if cfg.DeepStore == "" {
		return nil, errors.New("--deep-store is required to locate the segments")
	}
	if !dry {
		if _, err := dataDirLocation(cfg.DataDir).check(); err != nil {
			return nil, err
		}
	}
	if _, err := cfg.checkDeepStore(ctx, cfg.DeepStore); err != nil {
		return nil, err
	}
	deep, err := objstore.Open(ctx, cfg.DeepStore, objstore.Options{S3Endpoint: cfg.S3Endpoint})
	if err != nil {
		return nil, err
	}
	defer deep.Close()
	keys, cipher, err := cfg.openLogCipher(ctx)
	if err != nil {
		return nil, err
	}
	defer keys.Close()
	deep = crypt.Store(keys, deep, cfg.Encryption.AcceptClear)
	st, err := read(deep)
	if err != nil {
		return nil, err
	}
	if dry {
		return recovery.Restore(ctx, "", st, deep, nil)
	}
	unlock, err := lockDataDir(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := markEncrypted(cfg.DataDir, keys); err != nil {
		return nil, err
	}
	if err := markConfiguredSecret(cfg); err != nil {
		return nil, err
	}
	return recovery.Restore(ctx, controllerDir(cfg.DataDir), st, deep, cipher)
}
