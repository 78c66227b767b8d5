// Package stream opens the ingest.Source for a table's stream config. It selects the implementation
// (Kafka, Kinesis or S3), expands secret references, attaches registry schemas and metadata to
// records, and combines several topics into one source. To add a source type, register it in
// openers and KnowsProperty.
package stream

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/bucket"
	"github.com/alluviumdb/alluvium/ingest/kafka"
	"github.com/alluviumdb/alluvium/ingest/kinesis"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// opener opens a source and returns warnings for properties without effect.
type opener func(ctx context.Context, cfg *schema.StreamConfig, ev ingest.Events) (ingest.Source, []string, error)

// hub lets the tables of a process share their reads of Kinesis.
var hub = kinesis.NewHub()

// Usage returns this process's read usage of metered (Kinesis) streams.
func Usage() []ingest.Usage { return hub.Usage() }

var openers = map[string]opener{
	"kafka":   source(kafka.Open),
	"kinesis": source(hub.Open),
	"s3":      source(bucket.Open),
}

// source adapts a package's Open function. On error it returns a nil interface rather than a typed
// nil.
func source[S ingest.Source](open func(context.Context, *schema.StreamConfig, ingest.Events) (S, []string, error)) opener {
	return func(ctx context.Context, cfg *schema.StreamConfig, ev ingest.Events) (ingest.Source, []string, error) {
		src, warnings, err := open(ctx, cfg, ev)
		if err != nil {
			return nil, nil, err
		}
		return src, warnings, nil
	}
}

// Kinds returns the supported stream types, sorted.
func Kinds() []string {
	var out []string
	for k := range openers {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}

// Open returns the source for cfg and warnings for ignored properties. It does not wait for the
// stream to respond.
func Open(ctx context.Context, cfg *schema.StreamConfig, ev ingest.Events) (ingest.Source, []string, error) {
	open, ok := openers[strings.ToLower(cfg.Kind)]
	if !ok {
		return nil, nil, fmt.Errorf("streamType %q is not supported (supported: %s)", cfg.Kind, strings.Join(Kinds(), ", "))
	}
	if len(cfg.Others) > 0 {
		return openTopics(ctx, open, cfg, ev)
	}
	return openEnriched(ctx, open, cfg, ev)
}
