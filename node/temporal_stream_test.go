package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/pages"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/node/demo"
)

// checkStream runs the documented stream examples, and retries each query until it has the
// documented result.
func checkStream(t *testing.T, n *Node) {
	t.Helper()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "quotes"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	out, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.DefaultProduceTopic("quotes"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	conn := connect(t, n)
	runStreamed(t, conn, "../docs/querying/bitemporal-streams.md", kafka, "json", func(line string) error {
		return out.ProduceSync(context.Background(), kgo.StringRecord(line)).FirstErr()
	})
	runStreamed(t, conn, "../examples/benchmark-indices/README.md", kafka, "sh", func(line string) error {
		indices, first, last := 0, 0, 0
		_, flags, ok := strings.Cut(line, "--kafka localhost:9092 ")
		if !ok {
			return nil
		}
		if _, err := fmt.Sscanf(flags, "--indices %d --batches %d-%d", &indices, &first, &last); err != nil {
			if _, err := fmt.Sscanf(flags, "--batches %d-%d", &first, &last); err != nil {
				return err
			}
		}
		return demo.SendIndices(context.Background(), kafka.ListenAddrs(), "benchmark-indices", demo.NewIndexFeed(indices).Batches(first, last))
	})
	if got, err := answers(conn, "VERIFY quotes; VERIFY streamed"); err != nil || strings.Count(got, "ok") != strings.Count(got, "\n") || got == "" {
		t.Errorf("VERIFY of the streams' rows: %v\n%s", err, got)
	}
}

// runStreamed executes the stream statements of a Markdown page. It passes each line of the code
// blocks of the given kind to send.
func runStreamed(t *testing.T, conn *pgx.Conn, page string, kafka *kfake.Cluster, kind string, send func(line string) error) {
	t.Helper()
	ask := pages.Action{RetryFor: testutil.Timeout, Do: func(_ context.Context, sql string) (string, error) {
		return answers(conn, strings.ReplaceAll(sql, "localhost:9092", kafka.ListenAddrs()[0]))
	}}
	for _, b := range pages.Blocks(readPage(t, page)) {
		switch b.Kind {
		case kind:
			for line := range strings.Lines(b.Text) {
				if err := send(strings.TrimSpace(line)); err != nil {
					t.Fatal(err)
				}
			}
		case "sql stream":
			if got, err := ask.Run(t.Context(), &b); err != nil {
				t.Errorf("%s%s%v\nwant\n%s", b.Text, got, err, b.Want)
			}
		}
	}
}
