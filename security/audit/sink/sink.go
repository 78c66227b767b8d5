// Package sink exports audit log lines to syslog, S3 and Kafka. The caller reads the log and tracks
// each receiver's progress.
package sink

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/audit"
)

// Sink delivers lines to a receiver. It is not safe for concurrent use.
type Sink interface {
	// Send delivers lines, whose sequence numbers start at first, and waits until the receiver has
	// them. After an error, some lines may have been delivered, and the caller must close the Sink.
	Send(ctx context.Context, first uint64, lines [][]byte) error
	Close() error
}

// Producer writes records to a Kafka topic, in order.
type Producer interface {
	Produce(ctx context.Context, key []byte, values [][]byte) error
	Close() error
}

// Options configures the connections to receivers.
type Options struct {
	S3 objstore.Options
	// Kafka opens a producer from stream properties. If nil, Kafka is unsupported.
	Kafka func(ctx context.Context, topic string, properties map[string]string) (Producer, error)
}

// Target is the address of a receiver.
type Target struct{ u *url.URL }

// Parse parses a receiver URL. It rejects inline secrets because settings are visible to all users.
func Parse(address string) (Target, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return Target{}, errAddress
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Target{}, errAddress
	}
	for name := range query {
		if v := query.Get(name); audit.IsSecret(name, v) && !strings.HasPrefix(v, "${") {
			return Target{}, fmt.Errorf("must not contain a secret: specify %s as ${env:NAME} or ${file:PATH}", name)
		}
	}
	switch {
	case u.User != nil:
		return Target{}, fmt.Errorf("must not contain a user name or password")
	case u.Scheme == "s3", u.Scheme == "kafka" && len(u.Path) > 1:
	case networks[u.Scheme] != "" && u.Port() != "" && u.Path == "" && u.RawQuery == "":
	default:
		return Target{}, errAddress
	}
	return Target{u}, nil
}

var errAddress = fmt.Errorf("must be syslog+tcp://host:port (or +tls, +udp), s3://bucket/prefix or kafka://host:port/topic")

// Pause returns the poll interval for a caught-up receiver. It is longer for S3, which bills per
// request.
func (t Target) Pause() time.Duration {
	if t.u.Scheme == "s3" {
		return 30 * time.Second
	}
	return time.Second
}

// Open returns a Sink for a cluster's audit log.
func (t Target) Open(ctx context.Context, cluster string, o Options) (Sink, error) {
	switch t.u.Scheme {
	case "s3":
		store, err := objstore.Open(ctx, t.u.String(), o.S3)
		return s3Sink{store, cluster}, err
	case "kafka":
		if o.Kafka == nil {
			return nil, fmt.Errorf("this controller does not support Kafka as an audit log sink")
		}
		properties := map[string]string{"stream.kafka.broker.list": t.u.Host}
		for name, values := range t.u.Query() {
			properties[name] = values[0]
		}
		p, err := o.Kafka(ctx, t.u.Path[1:], properties)
		return kafkaSink{p, cluster}, err
	}
	return syslog{t.u, cluster}, nil
}

// s3Sink is a Sink that writes one S3 object per Send. The object names sort by the sequence
// number of their first line.
type s3Sink struct {
	objstore.Store
	cluster string
}

// Send implements Sink.
func (s s3Sink) Send(ctx context.Context, first uint64, lines [][]byte) error {
	text := append(bytes.Join(lines, []byte{'\n'}), '\n')
	key := fmt.Sprintf("%s/%020d-%020d.jsonl", s.cluster, first, first+uint64(len(lines))-1)
	return s.Put(ctx, key, bytes.NewReader(text), int64(len(text)))
}

// kafkaSink writes one record per line, keyed by cluster so that they stay ordered in one partition.
type kafkaSink struct {
	Producer
	cluster string
}

// Send implements Sink.
func (s kafkaSink) Send(ctx context.Context, _ uint64, lines [][]byte) error {
	return s.Produce(ctx, []byte(s.cluster), lines)
}
