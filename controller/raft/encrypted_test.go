package raft

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// boxOf returns a cipher whose key is derived from digit. All keys have the same name.
func boxOf(t *testing.T, digit string) *crypt.LogCipher {
	t.Helper()
	dir := t.TempDir()
	err := os.WriteFile(filepath.Join(dir, "k"), bytes.Repeat([]byte(digit), 64), 0o600)
	ring, nerr := keyring.New(keyring.Config{ClusterKey: "file:k", Dir: dir})
	if err = errors.Join(err, nerr); err != nil {
		t.Fatal(err)
	}
	cipher, err := crypt.NewLogCipher(t.Context(), ring)
	if err != nil {
		t.Fatal(err)
	}
	return cipher
}

// After encryption is enabled, no new data is stored in plaintext, and a missing key is not
// mistaken for corruption.
func TestEncrypted(t *testing.T) { testutil.VirtualTime(t, testEncrypted) }

func testEncrypted(t *testing.T) {
	dir := t.TempDir()
	populate(t, dir)
	var want []string
	for _, snapshot := range []bool{false, true} {
		n := open(t, Config{ID: "a", Dir: dir, Box: boxOf(t, "1")})
		lead(t, n)
		set(t, n, "hidden"+string(rune('a'+len(want)%26)))
		if want = schemas(n); snapshot {
			if err := n.Snapshot(); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		for _, cipher := range []*crypt.LogCipher{nil, boxOf(t, "2")} {
			_, opened := Open(Config{ID: "a", Dir: dir, Box: cipher, Listener: memnet.Listen(), Join: true})
			_, recovered := ReadSurvivor(dir, cipher, nil)
			if !errors.Is(opened, vfs.ErrLocked) || !errors.Is(recovered, vfs.ErrLocked) {
				t.Fatalf("without the key: opened %v, recovered %v", opened, recovered)
			}
		}
	}
	names, _ := usedBytes(t, dir)
	for _, name := range names {
		if raw, err := os.ReadFile(name); err != nil || bytes.Contains(raw, []byte("hidden")) {
			t.Errorf("%s contains a plaintext command: %v", name, err)
		}
	}
	n := open(t, Config{ID: "a", Dir: dir, Box: boxOf(t, "1")})
	if lead(t, n); !slices.Equal(schemas(n), want) {
		t.Errorf("with the key: %v", schemas(n))
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	checkSent(t, dir)
}

// checkSent checks that Open yields the decrypted snapshot and its decrypted size.
func checkSent(t *testing.T, dir string) {
	st, err := openLog(dir, boxOf(t, "1"), newLogger(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer st.close()
	list, err := st.snaps.List()
	if err != nil {
		t.Fatal(err)
	}
	meta, r, err := st.snaps.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	raw, err := io.ReadAll(r)
	if err = errors.Join(err, state.Verify(bytes.NewReader(raw))); err != nil || int64(len(raw)) != meta.Size {
		t.Errorf("%d bytes, announced %d: %v", len(raw), meta.Size, err)
	}
}
