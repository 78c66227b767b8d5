package bench

import (
	"bytes"
	"context"

	"github.com/alluviumdb/alluvium/bench/isolation"
)

// WithIsolationTarget runs a benchmark of package isolation on a new standalone process. kafka is
// the address of a broker; "" starts kfake.
func WithIsolationTarget(ctx context.Context, kafka string, run func(*isolation.Target) error) error {
	broker, stop, err := streamFor(ctx, kafka)
	if err != nil {
		return err
	}
	defer stop()
	a, err := startAlluvium(ctx)
	if err != nil {
		return err
	}
	defer a.close()
	return run(&isolation.Target{
		PID: a.pid(), Kafka: broker, KafkaName: brokerName(kafka), Conn: a.conn, Connect: a.connect, CreateTopic: createTopic, AwaitRows: waitCount,
		CreateTable: func(ctx context.Context, name string, flushRows int) error {
			rename := func(doc []byte) []byte { return bytes.ReplaceAll(doc, []byte("bench_events"), []byte(name)) }
			if err := a.post(ctx, "/schemas", rename([]byte(ingestSchema))); err != nil {
				return err
			}
			return a.post(ctx, "/tables", rename(ingestTable(broker, name, 1, flushRows)))
		},
	})
}
