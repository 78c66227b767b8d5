// Package sink sends lines of the audit trail to other systems: syslog, S3, Kafka. It knows nothing of where
// they come from, nor of how far a receiver is.
package sink

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// Sink is a receiver of lines. One goroutine uses it.
type Sink interface {
	// Send hands on lines, the first of which has a number, and returns when the receiver has them. After an
	// error it may have some, and the Sink is closed.
	Send(ctx context.Context, first uint64, lines [][]byte) error
	Close() error
}

// Producer writes records to a topic of Kafka, in order.
type Producer interface {
	Produce(ctx context.Context, key []byte, values [][]byte) error
	Close() error
}

// Options say how receivers are reached.
type Options struct {
	S3 objstore.Options
	// Kafka opens a topic with the properties of a stream; nil means that there is no such receiver.
	Kafka func(ctx context.Context, topic string, properties map[string]string) (Producer, error)
}

// Target is the address of a receiver.
type Target struct{ u *url.URL }

// Parse reads an address. Settings are shown to everybody, so that it must hold no secret.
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

// Pause is how long a receiver that has all entries is left alone: each request to S3 has a price.
func (t Target) Pause() time.Duration {
	if t.u.Scheme == "s3" {
		return 30 * time.Second
	}
	return time.Second
}

// Open connects to the receiver for the trail of a cluster.
func (t Target) Open(ctx context.Context, cluster string, o Options) (Sink, error) {
	switch t.u.Scheme {
	case "s3":
		store, err := objstore.Open(ctx, t.u.String(), o.S3)
		return objects{store, cluster}, err
	case "kafka":
		if o.Kafka == nil {
			return nil, fmt.Errorf("this controller cannot write to Kafka")
		}
		properties := map[string]string{"stream.kafka.broker.list": t.u.Host}
		for name, values := range t.u.Query() {
			properties[name] = values[0]
		}
		p, err := o.Kafka(ctx, t.u.Path[1:], properties)
		return topic{p, cluster}, err
	}
	return syslog{t.u, cluster}, nil
}

// objects writes an object for each Send. Their names sort by the numbers of their first lines.
type objects struct {
	objstore.Store
	cluster string
}

// Send implements Sink.
func (o objects) Send(ctx context.Context, first uint64, lines [][]byte) error {
	text := append(bytes.Join(lines, []byte{'\n'}), '\n')
	key := fmt.Sprintf("%s/%020d-%020d.jsonl", o.cluster, first, first+uint64(len(lines))-1)
	return o.Put(ctx, key, bytes.NewReader(text), int64(len(text)))
}

// topic writes a record for each line. The cluster is their key, so that they lie in one partition, in order.
type topic struct {
	Producer
	cluster string
}

// Send implements Sink.
func (t topic) Send(ctx context.Context, _ uint64, lines [][]byte) error {
	return t.Produce(ctx, []byte(t.cluster), lines)
}
