package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// Encryption configures encryption at rest.
type Encryption struct {
	keyring.Config
	// AcceptClear allows reading unencrypted objects from the deep store.
	AcceptClear bool
	// DecryptedBytes limits a server's memory for decrypted segment data; 0 means a quarter of
	// Go's memory limit.
	DecryptedBytes int64
}

// encryptedFile marks an encrypted data directory. Without the marker, a process that has no key
// would treat the files as corrupt and delete them.
const encryptedFile = "ENCRYPTED"

// openKeyring returns the keyring of the process, or nil if encryption is disabled.
func (c *Config) openKeyring() (*keyring.Ring, error) {
	e := c.Encryption.Config
	if e.ClusterKey == "" {
		if e.Dir != "" || e.KMSEndpoint != "" && c.SigningKey == "" || e.Vault != (keyring.Vault{}) ||
			c.Encryption.AcceptClear || c.Encryption.DecryptedBytes != 0 {
			return nil, errors.New("encryption flags such as --key-dir require --cluster-key")
		}
		return nil, nil
	}
	v := &e.Vault
	v.Addr, v.Token = cmp.Or(v.Addr, os.Getenv("VAULT_ADDR")), cmp.Or(v.Token, os.Getenv("VAULT_TOKEN"))
	v.Namespace, v.CAFile = cmp.Or(v.Namespace, os.Getenv("VAULT_NAMESPACE")), cmp.Or(v.CAFile, os.Getenv("VAULT_CACERT"))
	e.Logger = c.Logger
	ring, err := keyring.New(e)
	if err != nil {
		return nil, fmt.Errorf("--cluster-key: %w", err)
	}
	return ring, nil
}

// openLogCipher returns the keyring and the Raft log cipher for an offline command on a
// controller's directory. The caller closes the keyring.
func (c *Config) openLogCipher(ctx context.Context) (*keyring.Ring, *crypt.LogCipher, error) {
	keys, err := c.openKeyring()
	if err != nil {
		return nil, nil, err
	}
	cipher, err := crypt.NewLogCipher(ctx, keys)
	if err != nil {
		keys.Close()
		return nil, nil, fmt.Errorf("--cluster-key: %w", err)
	}
	return keys, cipher, nil
}

// tempFS returns a file system for temporary files in the data directory.
func (n *Node) tempFS(level resource.DiskLevel) vfs.FS {
	return crypt.Temporary(n.keys, n.disk.At(level).FS(vfs.OS), crypt.Appendable)
}

// startKeys fetches the cluster key and starts monitoring the keys in use.
func (n *Node) startKeys(ctx context.Context) (err error) {
	if n.keys, err = n.cfg.openKeyring(); err != nil {
		return err
	}
	n.temp = n.tempFS(resource.DiskTemporary)
	if n.keys != nil {
		n.watchKeys()
		if err := n.awaitKey(ctx); err != nil {
			return fmt.Errorf("--cluster-key: %w", err)
		}
	}
	return markEncrypted(n.cfg.DataDir, n.keys)
}

// watchKeys monitors the keys in use until the node closes.
func (n *Node) watchKeys() {
	if n.keys == nil {
		return
	}
	watch, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { n.keys.Watch(watch) })
	n.onClose(func(context.Context) {
		stop()
		wg.Wait()
		n.keys.Close()
	})
}

// keyRetryInterval is how often a starting process retries an unavailable cluster key.
const keyRetryInterval = 2 * time.Second

// awaitKey fetches the cluster's encryption key. If the data directory was last used with the same
// key, a failure is treated as an outage and retried. Otherwise awaitKey fails at once, because the
// key may be misconfigured.
func (n *Node) awaitKey(ctx context.Context) error {
	marked, _ := os.ReadFile(filepath.Join(n.cfg.DataDir, encryptedFile)) // an unreadable marker matches no key
	for told := false; ; told = true {
		_, err := n.keys.Current(ctx, "")
		if err == nil || string(marked) != n.keys.ClusterKey()+"\n" {
			return err
		}
		if !told {
			n.log.Error("waiting for the cluster key to become available", "err", err)
		}
		if !retry.Sleep(ctx, keyRetryInterval) {
			return err
		}
	}
}

// markEncrypted records the name of the cluster key in dir. It fails if dir is already marked and
// keys is nil.
func markEncrypted(dir string, keys *keyring.Ring) error {
	path := filepath.Join(dir, encryptedFile)
	marked, err := os.ReadFile(path)
	switch want := keys.ClusterKey() + "\n"; {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("--data-dir: %w", err)
	case keys == nil && err == nil:
		return fmt.Errorf("--cluster-key is required: directory %s is encrypted (last used key: %s)", dir, bytes.TrimSpace(marked))
	case keys == nil || string(marked) == want:
		return nil
	default:
		return vfs.WriteFile(vfs.OS, path, []byte(want))
	}
}
