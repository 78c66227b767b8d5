package stream

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// multiSource presents several streams of the same kind as one. Partition p of stream i becomes
// partition i*schema.TopicPartitions + p. All streams share an offset format, so the embedded first
// source formats and parses offsets.
type multiSource struct {
	ingest.Source
	all   []ingest.Source
	names []string
}

func openTopics(ctx context.Context, open opener, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error) {
	s := &multiSource{}
	var warnings []string
	for i, one := range cfg.All() {
		var own ingest.RetryFunc
		if first := uint32(i * schema.TopicPartitions); onRetry != nil {
			own = func(partition uint32, attempt int, err error) { onRetry(first+partition, attempt, err) }
		}
		src, more, err := openEnriched(ctx, open, one, own)
		if err != nil {
			return nil, nil, errors.Join(fmt.Errorf("stream %s: %w", one.Topic, err), s.Close())
		}
		s.all, s.names, warnings = append(s.all, src), append(s.names, one.Topic), append(warnings, more...)
	}
	s.Source = s.all[0]
	return s, warnings, nil
}

// Partitions implements ingest.Source. It fails unless all streams respond. An omitted partition
// would be treated as expired or, on appearing later, as new and read from its start.
func (s *multiSource) Partitions(ctx context.Context) (out []ingest.Partition, err error) {
	for i, src := range s.all {
		parts, err := src.Partitions(ctx)
		if err != nil {
			return nil, err
		}
		first := uint32(i * schema.TopicPartitions)
		for _, p := range parts {
			if p.ID >= schema.TopicPartitions {
				return nil, fmt.Errorf("stream %s exceeds the limit of %d partitions per stream in a multi-stream table", s.names[i], schema.TopicPartitions)
			}
			parents := p.Parents
			p.ID, p.Parents = first+p.ID, nil
			for _, id := range parents {
				p.Parents = append(p.Parents, first+id)
			}
			// Prefix the partition name with the stream name. The first stream gets no prefix, so
			// that its partitions have the same names as in a single-stream table.
			if i > 0 {
				p.Name = s.names[i] + "-" + p.Name
			}
			out = append(out, p)
		}
	}
	return out, nil
}

// of returns the source of a partition and its number in that source.
func (s *multiSource) of(partition uint32) (ingest.Source, uint32, error) {
	if i := int(partition / schema.TopicPartitions); i < len(s.all) {
		return s.all[i], partition % schema.TopicPartitions, nil
	}
	return nil, 0, fmt.Errorf("partition %d: %w", partition, ingest.ErrUnknownPartition)
}

// Resolve implements ingest.Source.
func (s *multiSource) Resolve(ctx context.Context, partition uint32, start ingest.Start) (ingest.Offset, error) {
	src, p, err := s.of(partition)
	if err != nil {
		return "", err
	}
	return src.Resolve(ctx, p, start)
}

// Bounds implements ingest.Source.
func (s *multiSource) Bounds(ctx context.Context, partition uint32) (earliest, end ingest.Offset, err error) {
	src, p, err := s.of(partition)
	if err != nil {
		return "", "", err
	}
	return src.Bounds(ctx, p)
}

// Open implements ingest.Source.
func (s *multiSource) Open(ctx context.Context, partition uint32, at ingest.Position) (ingest.Reader, error) {
	src, p, err := s.of(partition)
	if err != nil {
		return nil, err
	}
	return src.Open(ctx, p, at)
}

// RetentionMillis implements ingest.Source. It returns the shortest known retention.
func (s *multiSource) RetentionMillis(ctx context.Context) (int64, error) {
	least := int64(-1)
	for _, src := range s.all {
		ms, err := src.RetentionMillis(ctx)
		if err != nil {
			return -1, err
		}
		if ms >= 0 && (least < 0 || ms < least) {
			least = ms
		}
	}
	return least, nil
}

// Close implements ingest.Source.
func (s *multiSource) Close() (err error) {
	for _, src := range s.all {
		err = errors.Join(err, src.Close())
	}
	return err
}
