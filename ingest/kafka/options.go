package kafka

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// properties reads stream properties by their Kafka name, whichever of Pinot's
// prefixes they were written with, and remembers which ones were used.
type properties struct {
	values map[string]string
	used   map[string]bool
	// warnings describes options that are ignored inside a property's value, such as the tuning
	// options in sasl.jaas.config.
	warnings []string
}

// prefixes are the accepted key prefixes, in order of precedence.
var prefixes = []string{"stream.kafka.consumer.prop.", "stream.kafka.", "kafka.consumer.prop.", "kafka.", "stream.", ""}

// propertyNames lists every name that is passed to properties.get.
var propertyNames = []string{
	"broker.list", "bootstrap.servers", "isolation.level", "max.partition.fetch.bytes", "partition.ids", "security.protocol",
	"sasl.mechanism", "sasl.jaas.config", "sasl.username", "sasl.password", "sasl.client.callback.handler.class",
	"ssl.endpoint.identification.algorithm", "ssl.key.password",
	"ssl.truststore.type", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates",
	"ssl.keystore.type", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.key", "ssl.keystore.certificate.chain",
	"roleArn", "externalId", "roleSessionName", "stsEndpoint", "accessKey", "secretKey",
}

// KnowsProperty reports whether the source reads the stream property with this key.
func KnowsProperty(key string) bool {
	return slices.ContainsFunc(propertyNames, func(name string) bool { return slices.Contains(spellings(name), key) })
}

// spellings returns the keys that a property can be written with, in order of precedence.
func spellings(name string) []string {
	keys := make([]string, 0, len(prefixes)+1)
	for _, prefix := range prefixes {
		keys = append(keys, prefix+name)
	}
	// SQL uses names such as stream.security_protocol and stream.role_arn.
	return append(keys, "stream."+strings.ToLower(strings.ReplaceAll(capital.ReplaceAllString(name, "_$0"), ".", "_")))
}

// get returns the value of a property. The name must be in propertyNames.
func (p *properties) get(name string) string {
	for _, key := range spellings(name) {
		if v, ok := p.values[key]; ok {
			p.used[key] = true
			return v
		}
	}
	return ""
}

var capital = regexp.MustCompile(`[A-Z]`)

// withoutEffect matches known properties that apply to other clients or are handled before the
// source is opened.
var withoutEffect = regexp.MustCompile(`(class\.name|factory|fetch\.(timeout|min|max)\..*|group\.id|consumer\.type|auto\.offset\.reset|deserializer|idle\.timeout\.millis|decoder\.prop\..*|topic\.name)$`)

// unused returns warnings for properties without effect.
func (p *properties) unused() []string {
	out := p.warnings
	for k := range p.values {
		if p.used[k] {
			continue
		}
		if withoutEffect.MatchString(k) {
			out = append(out, fmt.Sprintf("stream property %s has no effect", k))
		} else {
			out = append(out, fmt.Sprintf("stream property %s is unknown and has no effect", k))
		}
	}
	sort.Strings(out)
	return out
}

// options are the parsed stream properties.
type options struct {
	client     []kgo.Opt
	committed  bool
	fetchBytes int32
	only       schema.PartitionSet
	broker     string    // first seed broker, for error messages
	iam        *iamLogin // nil unless MSK IAM authentication is used
}

// readOptions parses stream properties. Unknown properties produce warnings; invalid or
// contradictory ones are errors.
func readOptions(ctx context.Context, cfg *schema.StreamConfig) (options, []string, error) {
	p := &properties{values: cfg.Properties, used: map[string]bool{}}
	var o options
	if cfg.Topic == "" {
		return o, nil, fmt.Errorf("kafka: stream.kafka.topic.name is missing")
	}
	brokers := splitList(cmp.Or(p.get("broker.list"), p.get("bootstrap.servers")))
	if len(brokers) == 0 {
		return o, nil, fmt.Errorf("kafka: stream.kafka.broker.list is missing")
	}
	isolation, committed, err := isolationLevel(p.get("isolation.level"))
	if err != nil {
		return o, nil, err
	}
	if o.fetchBytes, err = fetchBytes(p.get("max.partition.fetch.bytes")); err != nil {
		return o, nil, err
	}
	if o.only, err = schema.ParsePartitionSet(p.get("partition.ids")); err != nil {
		return o, nil, err
	}
	o.committed, o.broker = committed, brokers[0]
	o.client = []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.ClientID("alluvium"), kgo.FetchIsolationLevel(isolation)}
	if err := o.configureSecurity(ctx, p, brokers); err != nil {
		return o, nil, err
	}
	return o, p.unused(), nil
}

// fetchBytes parses the upper limit on the fetch size. The limit is soft: a broker
// still returns a single larger batch.
func fetchBytes(v string) (int32, error) {
	if v == "" {
		return defaultFetchBytes, nil
	}
	n, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n < minFetchBytes || n > 1<<30 {
		return 0, fmt.Errorf("kafka: max.partition.fetch.bytes %q is not a number from 1024 to 1073741824", v)
	}
	return int32(n), nil
}

func splitList(s string) []string {
	var out []string
	for _, part := range strings.Split(s, ",") {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out
}

// isolationLevel defaults to read_committed: rows of aborted transactions
// never appear.
func isolationLevel(v string) (level kgo.IsolationLevel, committed bool, err error) {
	switch strings.ToLower(strings.TrimPrefix(v, "kafka_")) {
	case "", "read_committed":
		return kgo.ReadCommitted(), true, nil
	case "read_uncommitted":
		return kgo.ReadUncommitted(), false, nil
	}
	return kgo.IsolationLevel{}, false, fmt.Errorf("kafka: isolation.level %q is neither read_committed nor read_uncommitted", v)
}
