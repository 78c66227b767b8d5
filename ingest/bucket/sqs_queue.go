package bucket

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// queue is an SQS queue that receives S3 event notifications.
type queue struct {
	url    string
	client *sqs.Client
	conns  *http.Client
}

type message struct{ body, receipt string }

// queueTimeout keeps a hung connection from blocking a call forever.
const queueTimeout = 20 * time.Second

// openQueue opens a queue by its URL, from which it also derives the region, e.g.
// https://sqs.eu-west-1.amazonaws.com/123456789012/name.
func openQueue(ctx context.Context, address string, access awsconf.Access) (*queue, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || strings.Trim(u.Path, "/") == "" {
		return nil, fmt.Errorf("queue URL %q is not of the form https://sqs.eu-west-1.amazonaws.com/123456789012/name", address)
	}
	cfg, conns, err := awsconf.Load(ctx, access)
	if err != nil {
		return nil, err
	}
	if labels := strings.Split(u.Hostname(), "."); len(labels) > 3 && labels[0] == "sqs" {
		cfg.Region = labels[1]
	}
	cfg.Region = cmp.Or(cfg.Region, awsconf.DefaultRegion)
	client := sqs.NewFromConfig(cfg, func(o *sqs.Options) { o.BaseEndpoint = aws.String(u.Scheme + "://" + u.Host) })
	return &queue{url: address, client: client, conns: conns}, nil
}

// receive long-polls for at most ledgerPollInterval, so that the reader still notices new ledger
// entries in time.
func (q *queue) receive(ctx context.Context) ([]message, error) {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	out, err := q.client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
		QueueUrl:            &q.url,
		MaxNumberOfMessages: 10,
		WaitTimeSeconds:     int32(ledgerPollInterval / time.Second),
	})
	if err != nil {
		return nil, awsconf.Explain(err, q.url)
	}
	messages := make([]message, len(out.Messages))
	for i, m := range out.Messages {
		messages[i] = message{aws.ToString(m.Body), aws.ToString(m.ReceiptHandle)}
	}
	return messages, nil
}

// delete deletes messages. It ignores partial failures because redelivery is harmless.
func (q *queue) delete(ctx context.Context, messages []message) error {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	in := &sqs.DeleteMessageBatchInput{QueueUrl: &q.url}
	for i, m := range messages {
		in.Entries = append(in.Entries, types.DeleteMessageBatchRequestEntry{Id: aws.String(strconv.Itoa(i)), ReceiptHandle: &m.receipt})
	}
	_, err := q.client.DeleteMessageBatch(ctx, in)
	return awsconf.Explain(err, q.url)
}

func (q *queue) close() { q.conns.CloseIdleConnections() }

// objectEvent is the part of an event that names the object.
type objectEvent struct {
	Bucket struct{ Name string }
	Object struct{ Key string }
}

// createdKeys returns the keys in bucket that a message mentions. It understands S3 notifications,
// plain or wrapped by SNS, and EventBridge events. The event type is ignored because the caller
// checks each object with Head.
func createdKeys(body, bucket string) (keys []string) {
	var m struct {
		Message string
		Records []struct{ S3 objectEvent }
		Detail  objectEvent
	}
	if json.Unmarshal([]byte(body), &m) != nil {
		return nil
	}
	if m.Message != "" {
		return createdKeys(m.Message, bucket)
	}
	for _, r := range m.Records {
		if key, err := url.QueryUnescape(r.S3.Object.Key); err == nil && r.S3.Bucket.Name == bucket {
			keys = append(keys, key)
		}
	}
	if m.Detail.Bucket.Name == bucket {
		// Only some senders escape the key, so return both spellings. Head filters out the wrong
		// one.
		keys = append(keys, m.Detail.Object.Key)
		if key, err := url.QueryUnescape(m.Detail.Object.Key); err == nil && key != m.Detail.Object.Key {
			keys = append(keys, key)
		}
	}
	return keys
}
