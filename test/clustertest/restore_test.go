//go:build integration

package clustertest

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// TestRestore kills all processes, deletes their data directories, and restores the cluster from
// the deep store. The new cluster must hold exactly the produced records and continue consuming.
func TestRestore(t *testing.T) {
	t.Parallel()
	t.Run("standalone", func(t *testing.T) { t.Parallel(); restore(t, Up(t, Standalone)) })
	t.Run("S3 under live streams", func(t *testing.T) { t.Parallel(); restoreLive(t, Up(t)) })
}

func restore(t *testing.T, c *Cluster) {
	ctx := context.Background()
	topic := createKillTable(t, c)
	var ledger Ledger
	stop := startProducer(t, topic, 3000, &ledger)
	// Wait for nine completed segments, about two per partition. The ninth has then only just
	// stopped consuming, so the restore should find segments in every state.
	waitCount(t, c, "SELECT count(*) FROM system.segments WHERE table_name = 'kills_REALTIME' AND state <> 'CONSUMING'", 9, recoveryTimeout)
	stop()
	waitRows(t, c, ledger.Records.Load(), 2*time.Minute)

	c.wipeAndRestore(t)
	verify(t, c, &ledger)
	stop = startProducer(t, topic, 3000, &ledger)
	waitRows(t, c, ledger.Records.Load()+15_000, recoveryTimeout)
	stop()
	waitRows(t, c, ledger.Records.Load(), 2*time.Minute)
	var n, sum int64
	must(t, c.Query(ctx, "SELECT count(*), sum(price)::bigint FROM kills", &n, &sum))
	if n != ledger.Records.Load() || sum != ledger.Price.Load() {
		t.Errorf("afterwards the table holds %d rows, price %d; produced %d, price %d", n, sum, ledger.Records.Load(), ledger.Price.Load())
	}
}

const filesTable = `{"tableName":"files","schema":{"schemaName":"files","metricFieldSpecs":[{"name":"n","dataType":"LONG"}]},
 "realtime":{"tableName":"files","tableType":"REALTIME","segmentsConfig":{"replication":"2"},"tableIndexConfig":{"streamConfigs":{
  "streamType":"s3","stream.s3.topic.name":"s3://alluvium/incoming/","stream.s3.poll":"200ms","realtime.segment.flush.threshold.rows":"5000"}}}}`

// restoreLive tests a restore while a topic and an S3 prefix keep receiving rows. Servers are
// killed beforehand, and the restored state includes a clone and a backup.
func restoreLive(t *testing.T, c *Cluster) {
	ctx := context.Background()
	must(t, c.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off"}`), nil)) // merges would change the segment names
	topic := createKillTable(t, c)
	must(t, c.Call(ctx, "POST", "/tableConfigs", []byte(filesTable), nil))
	var ledger Ledger
	var written int64
	live, stop := context.WithCancel(ctx)
	defer stop()
	var producers errgroup.Group
	producers.Go(func() error { return Produce(live, topic, 2000, &ledger) })
	producers.Go(func() error { return putFiles(live, c.S3, &written) })

	waitRows(t, c, 10_000, 2*time.Minute)
	for _, p := range c.Role("server") {
		c.Kill(t, p.Name)
		c.Start(t, p.Name)
	}
	var backup, clone struct{ Rows int64 }
	must(t, c.Call(ctx, "POST", "/v1/tables/files/backup", []byte(`{"name":"before"}`), &backup))
	before := c.checksums(t)
	must(t, c.Call(ctx, "POST", "/v1/tables/kills/clone", []byte(`{"name":"twin"}`), &clone))
	untilWithin(t, time.Minute, "the state in the deep store has the clone", func() error {
		if out := c.restore(t, "--dry-run"); !strings.Contains(out, "twin_REALTIME") {
			return fmt.Errorf("a dry run of restore prints:\n%s", out)
		}
		return nil
	})

	c.wipeAndRestore(t)
	must(t, c.Call(ctx, "POST", "/v1/backups/before/restore", []byte(`{"name":"again"}`), nil))
	stop()
	must(t, producers.Wait())
	verify(t, c, &ledger)
	after := c.checksums(t)
	for name, crc := range before {
		if after[name] != crc {
			t.Errorf("segment %s had the checksum %s, and has %q", name, crc, after[name])
		}
	}
	if len(before) == 0 || backup.Rows == 0 || clone.Rows == 0 {
		t.Errorf("%d segments were sealed; the backup has %d rows, the clone %d", len(before), backup.Rows, clone.Rows)
	}
	c.awaitExactlyOnce(t, "twin", "seq", clone.Rows)
	c.awaitExactlyOnce(t, "files", "n", written)
	c.awaitExactlyOnce(t, "again", "n", written)
	t.Logf("%d records and %d rows of files; %d checksums are as before", ledger.Records.Load(), written, len(before))
}

// putFiles uploads files of increasing numbers until ctx ends. The file names are not in upload
// order.
func putFiles(ctx context.Context, endpoint string, rows *int64) error {
	store, err := objstore.Open(ctx, "s3://alluvium/incoming", objstore.Options{
		S3Endpoint: endpoint,
		Access:     awsconf.Access{AccessKey: "alluvium", SecretKey: "alluvium-secret"},
	})
	if err != nil {
		return err
	}
	defer store.Close()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		var file []byte
		for range 300 {
			*rows++
			file = fmt.Appendf(file, "{\"n\":%d}\n", *rows)
		}
		if err := store.Put(context.WithoutCancel(ctx), rand.Text()+".json", bytes.NewReader(file), int64(len(file))); err != nil {
			return err
		}
	}
	return nil
}

// awaitExactlyOnce waits until a table has want rows, all with distinct values of column.
func (c *Cluster) awaitExactlyOnce(t *testing.T, table, column string, want int64) {
	t.Helper()
	var n, distinct int64
	untilWithin(t, time.Minute, fmt.Sprintf("%s has %d rows", table, want), func() error {
		err := c.Query(t.Context(), fmt.Sprintf("SELECT count(*), count(DISTINCT %s) FROM %s", column, table), &n, &distinct)
		if err != nil || distinct >= want {
			return err
		}
		return fmt.Errorf("it has %d rows, %d of them distinct", n, distinct)
	})
	if n != want {
		t.Errorf("%s has %d rows, %d different ones; want %d", table, n, distinct, want)
	}
}

// checksums returns the checksums of the sealed segments of both tables, by segment name.
func (c *Cluster) checksums(t *testing.T) map[string]string {
	t.Helper()
	sums := map[string]string{}
	for _, table := range []string{"kills", "files"} {
		must(t, c.Call(context.Background(), "GET", "/segments/"+table+"/crc", nil, &sums))
	}
	return sums
}

// restore runs `alluvium restore` on the cluster's deep store and returns its output.
func (c *Cluster) restore(t *testing.T, args ...string) string {
	t.Helper()
	if c.Role("controller")[0].Role != "standalone" {
		args = append(args, "--deep-store", "s3://alluvium/cluster", "--s3-endpoint", c.S3)
	} else {
		args = append(args, "--deep-store", "file://"+filepath.Join(c.Dir, "deep"))
	}
	cmd := exec.Command(filepath.Join(c.Root, "bin/alluvium"), append([]string{"restore"}, args...)...)
	cmd.Env = append(slices.Clip(c.env), "ALLUVIUM_CLUSTER_SECRET_FILE="+filepath.Join(c.Dir, "cluster-secret"),
		"AWS_ACCESS_KEY_ID=alluvium", "AWS_SECRET_ACCESS_KEY=alluvium-secret", "AWS_REGION=us-east-1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	return string(out)
}

// wipeAndRestore kills all processes, deletes their data directories, and restores the cluster from
// the deep store.
func (c *Cluster) wipeAndRestore(t *testing.T) {
	t.Helper()
	for _, p := range c.Processes() {
		c.Kill(t, p.Name)
	}
	for _, p := range c.Processes() {
		must(t, os.RemoveAll(filepath.Join(c.Dir, p.Name, "data")))
	}
	first := c.Role("controller")[0]
	t.Logf("restore:\n%s", c.restore(t, "--data-dir", filepath.Join(c.Dir, first.Name, "data")))
	c.Start(t, first.Name)
	for _, p := range c.Role("controller")[1:] {
		c.joinNewController(t, p)
	}
	for _, p := range c.Processes() {
		if p.Role == "broker" || p.Role == "server" {
			c.Start(t, p.Name)
		}
	}
}

// joinNewController starts a new controller with an empty disk and adds it to the cluster.
func (c *Cluster) joinNewController(t *testing.T, p Process) {
	t.Helper()
	started := make(chan error, 1)
	// Start the controller in the background, because it becomes ready only after it has been
	// added.
	go func() {
		cmd := exec.Command(filepath.Join(c.Root, "scripts/services/cluster.sh"), "start", p.Name)
		cmd.Env = c.env
		started <- cmd.Run()
	}()
	untilWithin(t, time.Minute, p.Name+" is added", func() error {
		return c.Call(t.Context(), "POST", "/v1/controllers/"+url.PathEscape(p.Instance), nil, nil)
	})
	must(t, <-started)
	c.reload(t)
}
