package node

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const (
	// secretFile holds the cluster secret that a controller generated because none was configured.
	secretFile = "cluster-secret"
	// configuredSecretMarker is an empty file in a data directory that has been used with a
	// configured cluster secret. A generated secret would silently replace that one, and the deep
	// store would then hold credentials that are encrypted with two different secrets.
	configuredSecretMarker = "cluster-secret-configured"
)

// ensureSecret ensures that a process with a controller has a cluster secret. If none is
// configured, it uses the one in the data directory, which the first start generates.
func (n *Node) ensureSecret() error {
	if n.cfg.Secret != "" {
		return markConfiguredSecret(n.cfg)
	}
	if len(n.cfg.Peers) > 1 || len(n.cfg.Join) > 0 {
		return errNoSecret("the controllers need it to authenticate to each other")
	}
	path := filepath.Join(n.cfg.DataDir, secretFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if marker := filepath.Join(n.cfg.DataDir, configuredSecretMarker); fileExists(marker) {
			return fmt.Errorf("the cluster secret is missing: this data directory was previously used with an explicitly configured secret. "+
				"Set --cluster-secret-file or ALLUVIUM_CLUSTER_SECRET. If the secret is lost, delete %s to generate a new one", marker)
		}
		b, err = makeSecret(path)
	}
	if err != nil {
		return fmt.Errorf("cluster secret: %w", err)
	}
	n.cfg.Secret = strings.TrimSpace(string(b))
	if n.cfg.Secret == "" {
		return fmt.Errorf("cluster secret: %s is empty; remove it to generate a new one", path)
	}
	return nil
}

// markConfiguredSecret creates configuredSecretMarker if cfg has a secret.
func markConfiguredSecret(cfg Config) error {
	marker := filepath.Join(cfg.DataDir, configuredSecretMarker)
	if cfg.Secret == "" || fileExists(marker) {
		return nil
	}
	return os.WriteFile(marker, nil, 0o600)
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// makeSecret writes a new secret.
func makeSecret(path string) ([]byte, error) {
	raw := make([]byte, 32)
	rand.Read(raw) // crypto/rand.Read never fails
	secret := append(hex.AppendEncode(nil, raw), '\n')
	return secret, writeSecretFile(path, secret)
}

// writeSecretFile atomically writes a file that only its owner can read.
func writeSecretFile(path string, data []byte) error {
	tmp := path + ".tmp"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(tmp, path)
}

// errNoSecret returns the startup error for a missing cluster secret.
func errNoSecret(why string) error {
	return fmt.Errorf("the cluster secret is missing: %s. Set --cluster-secret-file or ALLUVIUM_CLUSTER_SECRET. "+
		"A controller that was started without a secret stores a generated one in the file %s in its data directory", why, secretFile)
}
