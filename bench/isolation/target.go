// Package isolation measures how the workloads of one process affect each other: the latency of
// small queries under load, and the cost of idle tables.
package isolation

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// Target is a running standalone process without tables, and a Kafka broker.
type Target struct {
	PID int
	// Kafka is the broker's address, and KafkaName describes the broker in reports.
	Kafka, KafkaName string
	// Conn is an open connection. Connect opens another.
	Conn    *pgx.Conn
	Connect func(context.Context) (*pgx.Conn, error)
	// CreateTopic creates a Kafka topic.
	CreateTopic func(ctx context.Context, broker, topic string, partitions int) error
	// CreateTable creates a table that reads demo events from the topic of the same name.
	CreateTable func(ctx context.Context, name string, flushRows int) error
	// AwaitRows waits until a table has exactly the given number of rows.
	AwaitRows func(ctx context.Context, conn *pgx.Conn, table string, rows int) error
}
