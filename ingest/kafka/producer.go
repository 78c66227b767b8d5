package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Producer writes to a topic. It accepts the same connection properties as a Source.
type Producer struct {
	client *kgo.Client
	iam    *iamLogin // nil unless MSK IAM authentication is used
	closed sync.Once
}

// NewProducer returns a producer for the stream of cfg. A property without effect is an error. It does not wait
// for a broker.
func NewProducer(ctx context.Context, cfg *schema.StreamConfig) (*Producer, error) {
	o, warnings, err := readOptions(ctx, cfg)
	if err != nil {
		return nil, err
	}
	p := &Producer{iam: o.iam}
	if len(warnings) > 0 {
		err = errors.New(warnings[0])
	} else {
		p.client, err = kgo.NewClient(append(o.client, kgo.DefaultProduceTopic(cfg.Topic))...)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("kafka: %w", err), p.Close())
	}
	return p, nil
}

// Produce writes values in order under one key and waits for all in-sync replicas to acknowledge
// them. If ctx is done first, the producer is closed.
func (p *Producer) Produce(ctx context.Context, key []byte, values [][]byte) error {
	defer context.AfterFunc(ctx, func() { p.Close() })() // the client ignores cancellation for in-flight records
	records := make([]*kgo.Record, len(values))
	for i, v := range values {
		records[i] = &kgo.Record{Key: key, Value: v}
	}
	if err := p.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("kafka: %w", err)
	}
	return nil
}

// Close releases the producer's connections. It is idempotent.
func (p *Producer) Close() error {
	p.closed.Do(func() {
		if p.client != nil {
			p.client.Close()
		}
		if p.iam != nil {
			p.iam.close()
		}
	})
	return nil
}
