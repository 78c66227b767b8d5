package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"github.com/alluviumdb/alluvium/examples"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/ingest/kpl"
)

// Example is a subdirectory of examples/.
type Example struct {
	Name string `yaml:"-"`
	// About summarizes the example in a sentence. Lacks describes what does not work yet.
	About string `yaml:"about"`
	Lacks string `yaml:"lacks"`
	// Live is true if the example consumes the continuously generated events of the embedded stream
	// (see Start).
	Live bool `yaml:"live"`
	// Kinesis is true if the example consumes Kinesis instead of Kafka.
	Kinesis bool `yaml:"kinesis"`
	// Records is the example's fixed input.
	Records []Records `yaml:"records"`
	// Page is the README, whose code blocks create and query the tables. Dashboard is a request
	// body for PUT /v1/dashboards.
	Page      string `yaml:"-"`
	Dashboard []byte `yaml:"-"`
}

// Examples returns all examples, sorted by name.
func Examples() ([]*Example, error) {
	names, err := fs.Glob(examples.Files, "*/example.yaml")
	if err != nil {
		return nil, err
	}
	var out []*Example
	for _, name := range names {
		e, err := readExample(path.Dir(name))
		if err != nil {
			return nil, fmt.Errorf("example %s: %w", path.Dir(name), err)
		}
		out = append(out, e)
	}
	return out, nil
}

func readExample(name string) (*Example, error) {
	e := &Example{Name: name}
	raw, err := examples.Files.ReadFile(name + "/example.yaml")
	if err != nil {
		return nil, err
	}
	dec := yaml.NewDecoder(bytes.NewReader(raw))
	dec.KnownFields(true)
	if err := dec.Decode(e); err != nil {
		return nil, err
	}
	page, err := examples.Files.ReadFile(name + "/README.md")
	e.Page = string(page)
	if err != nil {
		return nil, err
	}
	e.Dashboard, err = examples.Files.ReadFile(name + "/dashboard.json")
	return e, err
}

// Serve starts an embedded stream with the example's records, and writes its input files below dir.
// The address is host:port for Kafka and a URL for Kinesis. end stops the stream.
func (e *Example) Serve(ctx context.Context, dir string) (address string, end func(), err error) {
	if e.Kinesis {
		return e.serveKinesis(ctx, dir)
	}
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		return "", nil, fmt.Errorf("embedded stream: %w", err)
	}
	address = c.ListenAddrs()[0]
	if err = e.Send(ctx, []string{address}, ""); err == nil {
		err = e.writeFiles(dir)
	}
	if err != nil {
		c.Close()
		return "", nil, err
	}
	return address, c.Close, nil
}

func (e *Example) serveKinesis(ctx context.Context, dir string) (address string, end func(), err error) {
	fake, err := kinesisfake.Start()
	if err != nil {
		return "", nil, fmt.Errorf("embedded stream: %w", err)
	}
	end = func() { fake.Close() }
	// The in-process transport cannot lose a response, so no retry can duplicate records.
	cl := kinesis.New(kinesis.Options{
		Region:       "us-east-1",
		BaseEndpoint: aws.String(fake.URL()),
		HTTPClient:   &http.Client{Transport: fake},
		Retryer:      aws.NopRetryer{},
	})
	if err := errors.Join(e.put(ctx, cl, ""), e.writeFiles(dir)); err != nil {
		end()
		return "", nil, err
	}
	return fake.URL(), end, nil
}

// Send produces the example's records to Kafka, creating missing topics. If only is not empty, it
// selects one topic or one deferred set (see Records.Later).
func (e *Example) Send(ctx context.Context, brokers []string, only string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.MaxBufferedRecords(200_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	sent := firstProduceError{}
	for i := range e.Records {
		r := &e.Records[i]
		if !r.selected(only) {
			continue
		}
		if err := ensureTopic(ctx, cl, r.Topic, 1); err != nil {
			return err
		}
		lines, err := r.Lines()
		if err != nil {
			return err
		}
		for _, line := range lines {
			record := &kgo.Record{Topic: r.Topic, Value: line}
			if key, ok := bytes.CutPrefix(line, []byte("tombstone ")); ok {
				record.Key, record.Value = key, nil
			}
			cl.Produce(ctx, record, sent.promise)
		}
	}
	return errors.Join(cl.Flush(ctx), sent.get())
}

// SendKinesis is like Send for Kinesis. All records of a stream go to one shard, to preserve their
// order.
func (e *Example) SendKinesis(ctx context.Context, endpoint, region, only string) error {
	cl, err := kinesisClient(ctx, endpoint, region)
	if err != nil {
		return err
	}
	return e.put(ctx, cl, only)
}

func (e *Example) put(ctx context.Context, cl *kinesis.Client, only string) error {
	for i := range e.Records {
		r := &e.Records[i]
		if !r.selected(only) {
			continue
		}
		if err := ensureStream(ctx, cl, r.Topic); err != nil {
			return err
		}
		lines, err := r.Lines()
		if err != nil {
			return err
		}
		for part := range slices.Chunk(r.aggregated(lines), max(kinesisBatch/max(r.Aggregate, 1), 1)) {
			entries := make([]types.PutRecordsRequestEntry, len(part))
			for i := range part {
				entries[i] = types.PutRecordsRequestEntry{Data: part[i], PartitionKey: &r.Topic}
			}
			if err := putAll(ctx, cl, r.Topic, entries); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeFiles writes the example's input files below dir.
func (e *Example) writeFiles(dir string) error {
	for i := range e.Records {
		r := &e.Records[i]
		if r.File == "" {
			continue
		}
		lines, err := r.Lines()
		if err != nil {
			return err
		}
		name := filepath.Join(dir, filepath.FromSlash(r.File))
		if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
			return err
		}
		if err := os.WriteFile(name, append(bytes.Join(lines, []byte("\n")), '\n'), 0o640); err != nil {
			return err
		}
	}
	return nil
}

// Records describes the generated content of a topic or file.
type Records struct {
	Topic string `yaml:"topic"`
	File  string `yaml:"file"`
	// Record is a text/template that is executed Count times, with the zero-based iteration as its
	// data. Each output line is a record. "tombstone KEY" is a Kafka record without a value.
	Count  int    `yaml:"count"`
	Record string `yaml:"record"`
	// Late is the fraction of records that arrive out of order, delayed by up to By iterations.
	Late float64 `yaml:"late"`
	By   int     `yaml:"by"`
	// Aggregate is the number of records per Kinesis Producer Library aggregate; 0 disables
	// aggregation.
	Aggregate int `yaml:"aggregate"`
	// Later names a deferred set of records, which is sent only when that name is requested in
	// place of a topic.
	Later string `yaml:"later"`
}

// selected reports whether Send should send these records, given its filter argument.
func (r *Records) selected(only string) bool {
	if r.Later != "" {
		return only == r.Later
	}
	return r.Topic != "" && (only == "" || only == r.Topic)
}

// aggregated packs lines into KPL aggregates if r.Aggregate is set.
func (r *Records) aggregated(lines [][]byte) (out [][]byte) {
	if r.Aggregate == 0 {
		return lines
	}
	for part := range slices.Chunk(lines, r.Aggregate) {
		records := make([]kpl.Record, len(part))
		for i := range part {
			records[i] = kpl.Record{Key: []byte(r.Topic), Data: part[i]}
		}
		out = append(out, kpl.Pack(records))
	}
	return out
}

// Lines generates the records deterministically.
func (r *Records) Lines() ([][]byte, error) {
	f := &templateFuncs{rng: Generator{rng: 1}}
	tmpl, err := f.template(r.Record)
	if err != nil {
		return nil, err
	}
	type placed struct {
		at   int
		line []byte
	}
	var all []placed
	var text bytes.Buffer
	for i := range max(1, r.Count) {
		text.Reset()
		if err := tmpl.Execute(&text, i); err != nil {
			return nil, err
		}
		at := i
		if r.Late > 0 && f.rng.fraction() < r.Late {
			at += f.rng.below(r.By)
		}
		for line := range strings.Lines(text.String()) {
			if line = strings.TrimSpace(line); line != "" {
				all = append(all, placed{at, []byte(line)})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b placed) int { return a.at - b.at })
	out := make([][]byte, len(all))
	for i := range all {
		out[i] = all[i].line
	}
	return out, nil
}
