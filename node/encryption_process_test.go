//go:build integration

package node

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil/testport"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// process runs the real binary in standalone mode, behind the same test helpers as a Node.
type process struct {
	*s3Cluster
	flags []string // command-line flags, except those for addresses and encryption keys
	cmd   *exec.Cmd
}

func newProcess(t *testing.T, flags ...string) *process {
	if os.Getenv("ALLUVIUM_TEST_BINARY") == "" {
		t.Skip("ALLUVIUM_TEST_BINARY names no program: scripts/ci/encryption.sh does")
	}
	n := &Node{addrs: map[string]string{}, cfg: Config{DataDir: t.TempDir()}}
	for _, flag := range []string{"controller-addr", "controller-grpc-addr", "raft-addr", "broker-addr", "pg-addr", "server-addr", "server-http-addr"} {
		n.addrs[flag] = testport.Reserve(t)
	}
	t.Setenv("ALLUVIUM_ADMIN_PASSWORD", testPassword)
	t.Setenv("ALLUVIUM_CLUSTER_SECRET", strings.Repeat("secret", 5))
	p := &process{s3Cluster: &s3Cluster{batchCluster: &batchCluster{Node: n, t: t}}, flags: flags}
	t.Cleanup(p.kill)
	return p
}

func (p *process) command(args ...string) *exec.Cmd {
	return exec.Command(os.Getenv("ALLUVIUM_TEST_BINARY"), append(append(args, "--data-dir", p.cfg.DataDir), p.flags...)...)
}

func (p *process) start(more ...string) {
	p.t.Helper()
	args := append([]string{"standalone", "--key-check-interval=200ms", "--log-level=warn"}, more...)
	for flag, addr := range p.addrs {
		args = append(args, "--"+flag, addr)
	}
	p.cmd = p.command(args...)
	p.cmd.Stderr = p.t.Output()
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.until("it listens", func() (bool, any) {
		res, err := httpClient.Get("http://" + p.Addr("broker-addr") + "/health/liveness")
		return err == nil && res.Body.Close() == nil, err
	})
	p.conn = p.connect()
}

func (p *process) kill() {
	if p.cmd != nil {
		p.cmd.Process.Kill()
		p.cmd.Wait()
		p.cmd = nil
	}
}

// plaintextObjects returns the keys of the deep store objects that are unencrypted or contain
// marker, and the total number of objects.
func (m *moto) plaintextObjects(uri string) (found []string, all int) {
	store, err := objstore.Open(m.t.Context(), uri, objstore.Options{})
	m.must(nil, err)
	defer store.Close()
	m.must(nil, store.List(m.t.Context(), "", func(i objstore.Info) error {
		r, err := store.Get(m.t.Context(), i.Key)
		if err != nil {
			return nil // deleted concurrently
		}
		defer r.Close()
		raw, err := io.ReadAll(r)
		if all++; !crypt.Encrypted(raw) && i.Key != formatFile || bytes.Contains(raw, []byte(marker)) {
			found = append(found, i.Key)
		}
		return err
	}))
	return found, all
}

// TestEncryptedProcess checks encryption at every storage layer, with moto's KMS and S3 and a key
// file.
func TestEncryptedProcess(t *testing.T) {
	m, keys := newMoto(t, "encrypted"), t.TempDir()
	deep := strings.Replace(m.deepStore(), "s3://deep/", "s3://encrypted/", 1)
	m.must(nil, os.WriteFile(filepath.Join(keys, "k"), bytes.Repeat([]byte("7"), 64), 0o600))
	p := newProcess(t, "--deep-store", deep, "--cluster-key", "aws-kms:"+m.key(), "--kms-endpoint", m.endpoint, "--key-dir", keys)
	p.start()
	p.post("/tableConfigs", salesTable)
	s := newSecrets(p.s3Cluster, "file:k")
	check := func(when string) {
		t.Helper()
		s.awaitAllRows()
		s.checkNoPlaintext(when)
		if found, all := m.plaintextObjects(deep); found != nil || all == 0 {
			t.Errorf("plaintext %s, among %d objects: %v", when, all, found)
		}
	}
	for range 3 {
		s.add()
		s.seal()
	}
	s.task("/v1/tasks",
		`{"type":"MergeRollupTask","table":"notes","settings":{"1day.mergeType":"concat","1day.bucketTimePeriod":"1d","1day.bufferTimePeriod":"0s"}}`)
	s.exec(`CREATE TABLE files (note text); ALTER TABLE notes SET (inverted = 'note')`)
	uploadCSV(p.t, p.Addr("controller-addr"), "files_OFFLINE", "note\n"+marker+"\n")
	s.expectInt("SELECT count(*) FROM files WHERE note = '"+marker+"'", 1)
	s.exec(`DROP TABLE files`)
	s.add()
	check("after a merge")

	s.add()
	p.kill()
	s.checkNoPlaintext("after kill -9")
	p.start()
	check("after a restart")

	p.kill()
	m.must(nil, os.Rename(filepath.Join(keys, "k"), filepath.Join(keys, "away")))
	p.start()
	s.awaitLocked("file:k", "DELETED")
	s.until("the server is ready for other tables", func() (bool, any) {
		status, body := get(t, "http://"+p.Addr("server-http-addr")+"/health/readiness")
		return status == http.StatusOK, body
	})
	m.must(nil, os.Rename(filepath.Join(keys, "away"), filepath.Join(keys, "k")))
	check("when the key is back")

	s.seal()
	s.exec(fmt.Sprintf(`ALTER TABLE notes SET (tiers = '1 day: s3', encryption_key = 'aws-kms:%s', kms_key = '%s')`, m.key(), m.key()))
	s.eventually("SELECT count(*) FROM system.keys WHERE key = 'file:k' AND table_name LIKE 'notes%' AND segments > 0", 0)
	s.eventually("SELECT count(*) FROM system.segments WHERE table_name LIKE 'notes%' AND state = 'DURABLE' AND rows > 0 AND (kms_key IS NULL OR NOT remote)", 0)
	s.until("rows come from the block cache", func() (bool, any) {
		s.exec("SET result_cache = off")
		s.expectInt("SELECT count(DISTINCT note) FROM notes", s.written)
		files, err := filepath.Glob(filepath.Join(s.cfg.DataDir, "server", "block-cache", "*", "*"))
		return len(files) > 0, err
	})
	s.post("/v1/tables/notes/backup", `{"name":"b"}`)
	s.post("/v1/backups/b/restore", `{"name":"copy"}`)
	s.eventually("SELECT count(DISTINCT note) FROM copy", s.written)
	check("with another key, in a tier")

	s.exec(`CREATE TABLE rates (k int, note text, vf date, KEY (k), VALID_TIME FORWARD (vf)) WITH SYSTEM VERSIONING`)
	s.exec(`INSERT INTO rates VALUES (1, '` + marker + `', '2024-01-01')`)
	s.post("/tables/rates/forceCommit", ``)
	s.eventually("SELECT sum(segments)::bigint FROM system.keys WHERE table_name LIKE 'rates%'", 1)
	s.do("PUT", "/v1/tables/rates/key", []byte(`{"key":"file:k"}`), nil)
	s.eventually("SELECT count(*) FROM system.keys WHERE table_name LIKE 'rates%' AND segments > 0 AND NOT is_current", 0)
	s.eventually("SELECT count(*) FROM rates WHERE note = '"+marker+"'", 1)

	old := p.cfg.DataDir
	p.cfg.DataDir = t.TempDir()
	p.until("the deep store has the state", func() (bool, any) {
		out, _ := p.command("restore", "--dry-run").CombinedOutput()
		return bytes.Contains(out, []byte("rates")), string(out)
	})
	p.kill()
	m.must(nil, os.RemoveAll(old))
	if out, err := exec.Command(os.Getenv("ALLUVIUM_TEST_BINARY"), "restore", "--dry-run",
		"--deep-store", deep).CombinedOutput(); err == nil || !bytes.Contains(out, []byte("--cluster-key")) {
		t.Errorf("a restore without the key: %s", out)
	}
	if out, err := p.command("restore").CombinedOutput(); err != nil {
		t.Fatalf("restore: %v: %s", err, out)
	}
	s.checkNoPlaintext("before the first start")
	p.start()
	check("after a restore")
}

// replacedLater matches the files that may remain in plaintext for a while after encryption is
// enabled. They are not re-encrypted, but are eventually replaced by new files.
var replacedLater = regexp.MustCompile(`^(controller/|deep-store/(clusters|state|writes)/|server/hot-columns.json)`)

// TestEncryptedProcessFromPlaintext enables encryption on a cluster with data, and then rotates the
// key.
func TestEncryptedProcessFromPlaintext(t *testing.T) {
	keys := t.TempDir()
	for _, name := range []string{"a", "b"} {
		if err := os.WriteFile(filepath.Join(keys, name), bytes.Repeat([]byte(name), 64), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := newProcess(t)
	p.start()
	s := newSecrets(p.s3Cluster, "")
	s.add()
	s.seal()
	s.add()
	for _, flags := range [][]string{{"--cluster-key=file:a", "--accept-clear"}, {"--cluster-key=file:b"}} {
		p.kill()
		p.start(append(flags, "--key-dir", keys)...)
		s.awaitAllRows()
		s.seal()
		s.eventually("SELECT count(*) FROM system.keys WHERE NOT is_current", 0)
		s.until("no file of the server and no segment is in clear", func() (bool, any) {
			found := slices.DeleteFunc(plaintextFiles(t, s.cfg.DataDir), func(name string) bool {
				return replacedLater.MatchString(name)
			})
			return len(found) == 0, found
		})
		s.add()
	}
}
