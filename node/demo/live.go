package demo

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	webtransactions "github.com/alluviumdb/alluvium/examples/web-transactions"
)

// Host is the running standalone node that the live demo feeds.
type Host interface {
	// EnsureTable creates a table from Pinot's JSON documents unless the table exists.
	EnsureTable(ctx context.Context, schemaJSON, tableJSON []byte) (created bool, err error)
	// OnClose registers a function that runs when the node closes, before its roles stop.
	OnClose(func())
}

// Stream kinds of LiveOptions.
const (
	KindKafka   = "kafka" // the embedded broker
	KindKinesis = "kinesis"
	KindNone    = "none" // neither a stream nor a table
)

// LiveOptions configures StartLive.
type LiveOptions struct {
	// Kind selects the stream. Any other value than KindKinesis and KindNone means KindKafka.
	Kind string
	// Endpoint is the URL of Kinesis, for KindKinesis.
	Endpoint string
	// Rate is the number of events per second.
	Rate int
}

const createTableTimeout = 30 * time.Second

// StartLive starts the event stream of the web-transactions example and creates the example's
// table unless it exists. The stream stops when the host closes, also after an error.
//
// The embedded Kafka broker stores its log below dataDir. StartLive returns the broker's address,
// or "" for the other stream kinds.
func StartLive(ctx context.Context, host Host, dataDir string, o LiveOptions, log *slog.Logger) (broker string, err error) {
	switch o.Kind {
	case KindNone:
		return "", nil
	case KindKinesis:
		return "", startLiveKinesis(host, o, log)
	}
	stream, err := Start(ctx, Options{DataDir: filepath.Join(dataDir, "demo-stream"), Rate: o.Rate, Logger: log.With("role", "demo")})
	if err != nil {
		return "", fmt.Errorf("demo stream: %w", err)
	}
	host.OnClose(stream.Close)
	broker = stream.Brokers()[0]
	return broker, createLiveTable(host, webtransactions.TableJSON(broker), log)
}

func startLiveKinesis(host Host, o LiveOptions, log *slog.Logger) error {
	const region = "us-east-1"
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := ProduceKinesis(ctx, o.Endpoint, region, Topic, o.Rate); err != nil && ctx.Err() == nil {
			log.Error("could not produce demo events", "err", err)
		}
	}()
	host.OnClose(func() {
		cancel()
		<-done
	})
	return createLiveTable(host, webtransactions.KinesisTableJSON(o.Endpoint, region), log)
}

func createLiveTable(host Host, tableJSON []byte, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(context.Background(), createTableTimeout)
	defer cancel()
	created, err := host.EnsureTable(ctx, webtransactions.SchemaJSON(), tableJSON)
	if err != nil {
		return fmt.Errorf("demo table: %w", err)
	}
	if created {
		log.Info("demo table created", "table", "web_transactions")
	}
	return nil
}
