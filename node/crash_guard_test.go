package node

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The test collects the markers of running work, and restarts the node as if it had often died with them in place.
func TestCrashesSuspendIngestion(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	kafka, produce := startKafkaTopics(t, "t")
	var dir string
	var markers sync.Map
	n := startSecuredNode(t, func(cfg *Config) {
		dir = filepath.Join(cfg.DataDir, "crash-guard")
		cfg.Platform.DiskFault = func(bool) error {
			files, _ := os.ReadDir(dir)
			for _, f := range files {
				markers.Store(f.Name(), true)
			}
			return nil
		}
	})
	config := func(expression string) string {
		return `config = $${"ingestionConfig": {"transformConfigs": [{"columnName": "l", "transformFunction": "` + expression + `"}]}}$$`
	}
	conn := connect(t, n)
	run(t, conn, "CREATE TABLE t (n int, l int) WITH (stream = kafka, stream.topic = 't', stream.brokers = '"+kafka+"', "+config("n + 1")+")")
	produce(&kgo.Record{Value: []byte(`{"n": 1}`)})
	awaitAnswer(t, conn, "SELECT count(*) FROM t", "1")
	n.Close()
	for name := range markers.Range {
		if err := os.WriteFile(filepath.Join(dir, strings.Replace(name.(string), "-0-", "-9-", 1)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	produce(&kgo.Record{Value: []byte(`{"n": 2}`)})
	n = start(t, n.cfg)
	awaitReady(t, n)
	conn = connect(t, n)
	awaitAnswer(t, conn, "SELECT count(*) FROM system.consumers c WHERE c::text LIKE '%ended repeatedly%'", "1")
	run(t, conn, "ALTER TABLE t SET ("+config("1 + n")+")")
	awaitAnswer(t, conn, "SELECT count(*) FROM t WHERE l = n + 1", "2")
}
