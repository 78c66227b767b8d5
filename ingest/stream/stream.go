// Package stream opens the ingest.Source for a table's stream config. It selects the implementation
// (Kafka, Kinesis or S3), expands secret references, attaches registry schemas and metadata to
// records, and combines several topics into one source. To add a source type, register it in
// drivers and name it in schema.StreamKinds.
package stream

import (
	"context"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/bucket"
	"github.com/alluviumdb/alluvium/ingest/kafka"
	"github.com/alluviumdb/alluvium/ingest/kinesis"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// opener opens a source and returns warnings for properties without effect.
type opener func(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error)

// hub lets the tables of a process share their reads of Kinesis.
var hub = kinesis.NewHub()

// Usage returns this process's read usage of metered (Kinesis) streams.
func Usage() []ingest.Usage { return hub.Usage() }

// driver is the implementation of a stream type.
type driver struct {
	open          opener
	knowsProperty func(key string) bool
}

var drivers = map[string]driver{
	"kafka":   {source(kafka.Open), kafka.KnowsProperty},
	"kinesis": {source(hub.Open), kinesis.KnowsProperty},
	"s3":      {source(bucket.Open), bucket.KnowsProperty},
}

// source converts a driver's Open function to an opener. On error the opener returns a nil
// interface rather than a typed nil.
func source[S ingest.Source](open func(context.Context, *schema.StreamConfig, ingest.RetryFunc) (S, []string, error)) opener {
	return func(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error) {
		src, warnings, err := open(ctx, cfg, onRetry)
		if err != nil {
			return nil, nil, err
		}
		return src, warnings, nil
	}
}

// Open returns the source for cfg and warnings for ignored properties. It does not wait for the
// stream to respond.
func Open(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error) {
	d, ok := drivers[strings.ToLower(cfg.Kind)]
	if !ok {
		return nil, nil, fmt.Errorf("streamType %q is not supported (supported: %s)", cfg.Kind, strings.Join(schema.StreamKinds(), ", "))
	}
	if cfg = cfg.WithTransactionTopic(); len(cfg.Others) > 0 {
		return openTopics(ctx, d.open, cfg, onRetry)
	}
	return openEnriched(ctx, d.open, cfg, onRetry)
}
