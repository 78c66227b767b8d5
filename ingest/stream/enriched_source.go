package stream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/registry"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// enrichedSource attaches registry schemas and stream metadata to records, so that decoders need no
// other input.
type enrichedSource struct {
	ingest.Source
	registry *registry.Client // nil if the stream uses no schema registry
	changes  bool             // the records are change events
	topic    string           // topic name for Record.Meta; "" if record metadata is disabled
}

// openEnriched opens one stream and wraps it in an enrichedSource if necessary.
func openEnriched(ctx context.Context, open opener, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error) {
	if !cfg.Format.Registry && !cfg.Metadata {
		return open(ctx, cfg, onRetry)
	}
	s, own := &enrichedSource{changes: cfg.Decoder == "debezium"}, *cfg
	if cfg.Metadata {
		s.topic = cfg.Topic
	}
	decoder := map[string]string{}
	if cfg.Format.Registry {
		own.Properties = maps.Clone(cfg.Properties)
		for key, value := range cfg.Properties {
			if name, ok := strings.CutPrefix(key, cfg.DecoderPrefix()); ok {
				decoder[name] = value
				delete(own.Properties, key)
			}
		}
		var err error
		if cfg.Format.Glue {
			s.registry, err = registry.NewGlue(ctx, decoder, cmp.Or(cfg.Properties["stream."+cfg.Kind+".region"], cfg.Properties["region"]))
		} else {
			s.registry, err = registry.New(decoder)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	src, warnings, err := open(ctx, &own, onRetry)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(decoder)) {
		warnings = append(warnings, fmt.Sprintf("stream property %s%s has no effect", cfg.DecoderPrefix(), name))
	}
	s.Source = src
	return s, warnings, nil
}

// Open implements ingest.Source.
func (s *enrichedSource) Open(ctx context.Context, partition uint32, at ingest.Position) (ingest.Reader, error) {
	r, err := s.Source.Open(ctx, partition, at)
	if err != nil {
		return nil, err
	}
	return &enrichedReader{Reader: r, src: s, partition: strconv.Itoa(int(partition))}, nil
}

// Close implements ingest.Source.
func (s *enrichedSource) Close() error {
	if s.registry != nil {
		s.registry.Close()
	}
	return s.Source.Close()
}

type enrichedReader struct {
	ingest.Reader
	src       *enrichedSource
	partition string
	// Schemas and metadata are attached to these copies of the fetched batch, because other readers
	// may share the original records.
	batch   ingest.RawBatch
	records []ingest.Record
	meta    []ingest.Metadata
	// pending is a fetched batch whose schemas are not yet resolved.
	pending *ingest.RawBatch
}

// ExceedsShare implements ingest.MemorySharer.
func (r *enrichedReader) ExceedsShare() bool {
	sharer, ok := r.Reader.(ingest.MemorySharer)
	return ok && sharer.ExceedsShare()
}

// DelaysRecords implements ingest.MemorySharer.
func (r *enrichedReader) DelaysRecords() bool {
	sharer, ok := r.Reader.(ingest.MemorySharer)
	return ok && sharer.DelaysRecords()
}

// resolveTimeout limits one attempt to resolve a batch's schemas.
const resolveTimeout = 15 * time.Second

// Fetch implements ingest.Reader. While the registry is unavailable, it fails and retries the same
// batch on the next call.
func (r *enrichedReader) Fetch(ctx context.Context) (b *ingest.RawBatch, err error) {
	if r.pending == nil {
		clear(r.records) // they would keep the source's previous batch in memory
		clear(r.meta)
		r.records, r.meta = r.records[:0], r.meta[:0]
		if r.pending, err = r.Reader.Fetch(ctx); err != nil {
			r.pending = nil
			return nil, err
		}
	}
	r.records = append(ingest.Reuse(r.records, len(r.pending.Records)), r.pending.Records...)
	if err := r.resolve(ctx); err != nil {
		return nil, err
	}
	r.batch, r.pending = *r.pending, nil
	if r.batch.Records = r.records; r.src.topic != "" {
		r.addMetadata()
	}
	return &r.batch, nil
}

// resolve looks up the schemas of r.records. It honors cancellation but not the fetch deadline,
// which is a poll timeout and may be only milliseconds.
func (r *enrichedReader) resolve(fetch context.Context) error {
	if r.src.registry == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(fetch), resolveTimeout)
	defer cancel()
	defer context.AfterFunc(fetch, func() {
		if errors.Is(fetch.Err(), context.Canceled) {
			cancel()
		}
	})()
	err := r.src.registry.Resolve(ctx, r.records)
	if err == nil {
		err = r.resolveKeys(ctx)
	}
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return context.Canceled
	}
	return err
}

// resolveKeys looks up the key schemas of the records that may be identified by nothing but their key.
func (r *enrichedReader) resolveKeys(ctx context.Context) error {
	var keys []ingest.Record
	var owners []*ingest.Record
	for i := range r.records {
		if rec := &r.records[i]; rec.Value == nil || r.src.changes {
			// Without a timestamp, the registry does not wait for an unknown schema to appear. A binary
			// key can look like a schema header by accident.
			keys, owners = append(keys, ingest.Record{Value: rec.Key}), append(owners, rec)
		}
	}
	err := r.src.registry.Resolve(ctx, keys)
	for i, rec := range owners {
		rec.KeySchema = keys[i].Schema
	}
	return err
}

func (r *enrichedReader) addMetadata() {
	r.meta = ingest.Reuse(r.meta, len(r.records))[:len(r.records)]
	for i := range r.records {
		r.meta[i] = ingest.Metadata{Topic: r.src.topic, Partition: r.partition, Offset: r.src.FormatOffset(r.batch.Offset(i))}
		if m := r.records[i].Meta; m != nil {
			r.meta[i].Headers = m.Headers
		}
		r.records[i].Meta = &r.meta[i]
	}
}
