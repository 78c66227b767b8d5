package node

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
)

const maxDryRunRetries = 2

// Restore makes cfg.DataDir the first controller of a new timeline; see recovery.Restore. A dry run
// needs no data directory.
func Restore(ctx context.Context, cfg Config, opts recovery.RestoreOptions) (*recovery.Restored, error) {
	res, err := startTimeline(ctx, cfg, recovery.RestoreConfig{RestoreOptions: opts})
	// A dry run can race with a running cluster, which may archive a newer state and delete files
	// that only the older state needs. If rows appear to be missing, retry as long as a newer
	// archived state is found.
	for retries := 0; opts.DryRun && err == nil && res.MissingRows() > 0 && retries < maxDryRunRetries; retries++ {
		index := res.Index
		if res, err = startTimeline(ctx, cfg, recovery.RestoreConfig{RestoreOptions: opts}); err == nil && res.Index == index {
			break
		}
	}
	return res, err
}

// Import is like Restore, but reads the cluster state from an export.
func Import(ctx context.Context, cfg Config, r io.Reader, dry bool) (*recovery.Restored, error) {
	if cfg.DeepStore == "" {
		return nil, errors.New("--deep-store is required to locate the segments")
	}
	st, err := state.Import(r)
	if err != nil {
		return nil, err
	}
	if dry {
		cfg.DataDir = ""
	}
	return startTimeline(ctx, cfg, recovery.RestoreConfig{RestoreOptions: recovery.RestoreOptions{DryRun: dry}, Imported: st})
}

// HasControllerState reports whether a data directory holds a Raft log, which Restore would replace.
func HasControllerState(dataDir string) bool {
	return dataDir != "" && raft.HasState(recovery.RaftDir(controllerDir(dataDir)))
}

func controllerDir(dataDir string) string { return filepath.Join(dataDir, "controller") }

// OpenDeepStore opens cfg.DeepStore with its encryption keys, for a command that only reads it.
func OpenDeepStore(ctx context.Context, cfg Config) (_ objstore.Store, _ *keyring.Ring, closeStore func(), _ error) {
	if _, err := cfg.checkDeepStore(ctx, cfg.DeepStore); err != nil {
		return nil, nil, nil, err
	}
	keys, err := cfg.openKeyring()
	if err != nil {
		return nil, nil, nil, err
	}
	deep, err := cfg.openDeepStore(ctx, cfg.DeepStore, objstore.Options{ReadOnly: true})
	if err != nil {
		keys.Close()
		return nil, nil, nil, err
	}
	return crypt.Store(keys, deep, cfg.Encryption.AcceptClear), keys, func() {
		deep.Close()
		keys.Close()
	}, nil
}

// startTimeline completes restore with the data directory, the deep store and the keys of cfg, and
// runs it.
func startTimeline(ctx context.Context, cfg Config, restore recovery.RestoreConfig) (*recovery.Restored, error) {
	if cfg.DataDir == "" && !restore.DryRun {
		return nil, errors.New("--data-dir is required, unless you pass --dry-run")
	}
	if cfg.DataDir != "" {
		if _, err := dataDirLocation(cfg.DataDir).check(); err != nil {
			return nil, err
		}
		restore.DataDir = controllerDir(cfg.DataDir)
	}
	keys, cipher, err := cfg.openLogCipher(ctx)
	if err != nil {
		return nil, err
	}
	defer keys.Close()
	restore.Secret, restore.Cipher, restore.Logger = cfg.Secret, cipher, cfg.Logger

	// Like a start of the process, use the deep store and the secret that the directory holds.
	hasState := HasControllerState(cfg.DataDir)
	if hasState && cfg.DeepStore == "" && fileExists(filepath.Join(cfg.DataDir, localDeepStore)) {
		if cfg.DeepStore, err = cfg.localDeepStoreURI(); err != nil {
			return nil, err
		}
	}
	if generated, err := os.ReadFile(filepath.Join(cfg.DataDir, secretFile)); hasState && cfg.Secret == "" && err == nil {
		restore.Secret = strings.TrimSpace(string(generated))
	}

	if cfg.DeepStore != "" {
		if _, err := cfg.checkDeepStore(ctx, cfg.DeepStore); err != nil {
			return nil, err
		}
		deep, err := cfg.openDeepStore(ctx, cfg.DeepStore, objstore.Options{})
		if err != nil {
			return nil, err
		}
		defer deep.Close()
		restore.DeepStore = crypt.Store(keys, deep, cfg.Encryption.AcceptClear)
	}
	if hasState || !restore.DryRun {
		unlock, err := lockDataDir(cfg.DataDir)
		if err != nil {
			return nil, err
		}
		defer unlock()
	}
	if !restore.DryRun {
		if err := markEncrypted(cfg.DataDir, keys); err != nil {
			return nil, err
		}
		if err := markConfiguredSecret(cfg); err != nil {
			return nil, err
		}
	}
	return recovery.Restore(ctx, restore)
}
