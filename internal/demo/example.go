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

// Example is one of the folders of examples.
type Example struct {
	Name string `yaml:"-"`
	// About says in a sentence what the example shows, Lacks what of it does not work yet.
	About string `yaml:"about"`
	Lacks string `yaml:"lacks"`
	// Live tells that its records are those of Start, which come for ever.
	Live bool `yaml:"live"`
	// Kinesis tells that its page reads a stream of Kinesis, not of Kafka.
	Kinesis bool `yaml:"kinesis"`
	// Records come at once.
	Records []Records `yaml:"records"`
	// Page is the README, whose blocks make the tables and ask them. Dashboard is a document
	// for PUT /v1/dashboards.
	Page      string `yaml:"-"`
	Dashboard []byte `yaml:"-"`
}

// Examples returns all of them, by name.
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

// Serve starts an embedded stream that has the records of an example, and puts those of files
// below a folder. The address of Kinesis is a URL.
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
	// Without a connection no answer gets lost, after which records would be sent a second time.
	cl := kinesis.New(kinesis.Options{Region: "us-east-1", BaseEndpoint: aws.String(fake.URL()), HTTPClient: &http.Client{Transport: fake}, Retryer: aws.NopRetryer{}})
	if err := errors.Join(e.put(ctx, cl, ""), e.writeFiles(dir)); err != nil {
		end()
		return "", nil, err
	}
	return fake.URL(), end, nil
}

// Send sends the records of an example to Kafka topics, which are made if they are missing. only, if
// not "", is the one topic that is wanted.
func (e *Example) Send(ctx context.Context, brokers []string, only string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.MaxBufferedRecords(200_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	sent := failure{}
	for i := range e.Records {
		r := &e.Records[i]
		if !r.sent(only) {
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

// SendKinesis is Send for streams of Kinesis. Records keep their order, in one shard.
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
		if !r.sent(only) {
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

// writeFiles writes the records that lie in files.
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

// Records are what a topic or a file has.
type Records struct {
	Topic string `yaml:"topic"`
	File  string `yaml:"file"`
	// Count is how often Record is written, a template of text/template over the number i of the
	// record, from 0. Each line of it is a record; "tombstone KEY" is one of Kafka without a value.
	Count  int    `yaml:"count"`
	Record string `yaml:"record"`
	// Late is the share of the records that come up to By records later than they should.
	Late float64 `yaml:"late"`
	By   int     `yaml:"by"`
	// Aggregate is how many records are packed into one of Kinesis, as its producer library does.
	Aggregate int `yaml:"aggregate"`
	// Later names records that are not there from the beginning: the page has them sent, by this name in the place of a topic's.
	Later string `yaml:"later"`
}

// sent tells whether the records go to a stream when only those of a name are wanted, or with "" all that come at once.
func (r *Records) sent(only string) bool {
	if r.Later != "" {
		return only == r.Later
	}
	return r.Topic != "" && (only == "" || only == r.Topic)
}

// aggregated returns the records that Kinesis gets.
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

// Lines returns the records. They are the same each time.
func (r *Records) Lines() ([][]byte, error) {
	m := &maker{rng: Generator{rng: 1}}
	tmpl, err := m.template(r.Record)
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
		if r.Late > 0 && m.rng.fraction() < r.Late {
			at += m.rng.below(r.By)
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
