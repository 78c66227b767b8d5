package node

import (
	"os"
	"path/filepath"
	"testing"
)

func TestGeneratedSecretDoesNotReplaceConfiguredOne(t *testing.T) {
	dir := t.TempDir()
	start := func(secret string) error { return (&Node{cfg: Config{DataDir: dir, Secret: secret}}).ensureSecret() }
	if err := start("configured"); err != nil {
		t.Fatal(err)
	}
	if err := start(""); err == nil {
		t.Fatal("a start without the configured secret succeeded")
	}
	if err := os.WriteFile(filepath.Join(dir, secretFile), []byte("configured\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := start(""); err != nil {
		t.Errorf("with the secret in the data directory: %v", err)
	}
}
