package formats

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
	"github.com/alluviumdb/alluvium/server/pkindex"
)

// writeCluster runs the first part of a script in virtual time. The clock starts in 2010, so a check that
// depends on the age of the data fails at once, and not years after a release.
func writeCluster(t *testing.T, name string, f frozen.Fixture) {
	defer func(rows uint64) { pkindex.CheckpointRows = rows }(pkindex.CheckpointRows)
	pkindex.CheckpointRows = 1
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2010, 1, 1, 0, 0, 0, 0, time.UTC)))
		defer time.Sleep(testutil.Timeout) // lets sleeping goroutines exit
		c := newCluster(t, name, f)
		store, err := objstore.Open(t.Context(), c.config.DeepStore, objstore.Options{})
		frozen.Must(t, err)
		defer store.Close()
		c.config.DeepStore, c.config.Platform.DeepStore = neutralURI, neutralStore{store}
		c.config.AdminPassword, c.config.SigningKey = password, "file:"+writeSigningKey(t, f)
		c.run(c.script.write)
		f.WriteJSON(t, "streams.json", c.records)
	})
	// The self-signed certificate names this machine and includes a private key.
	frozen.Must(t, os.Remove(f.Path("data/tls.pem")))
}

// writeSigningKey adds a public key to the fixture, and returns the temporary file of its private key.
func writeSigningKey(t *testing.T, f frozen.Fixture) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	frozen.Must(t, err)
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	frozen.Must(t, err)
	f.WriteFile(t, "public.der", public)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	frozen.Must(t, err)
	path := t.TempDir() + "/signing.pem"
	frozen.Must(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	return path
}

const neutralURI = "file:///dev/null/deep-store"

// neutralStore keeps the real path of the deep store out of the cluster state. No machine has its path.
type neutralStore struct{ objstore.Store }

func (neutralStore) URI(key string) string { return neutralURI + "/" + key }

func (neutralStore) Key(uri string) (string, error) {
	return strings.TrimPrefix(uri, neutralURI+"/"), nil
}

func (neutralStore) Close() error { return nil }
