//go:build integration

package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// moto emulates several AWS accounts. A role's queue and key are visible only after assuming the
// role.
type moto struct {
	t        *testing.T
	endpoint string
	cfg      aws.Config
	s3       *s3.Client
}

const (
	motoRole   = "arn:aws:iam::111122223333:role/alluvium"
	motoRegion = "eu-west-1"
)

func (m *moto) must(_ any, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func newMoto(t *testing.T, buckets ...string) *moto {
	m := &moto{t: t, endpoint: os.Getenv("ALLUVIUM_TEST_MOTO")}
	if m.endpoint == "" {
		t.Skip("ALLUVIUM_TEST_MOTO names no endpoint: scripts/services/s3-moto.sh does")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "k")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
	cfg, conns, err := awsconf.Load(t.Context(), awsconf.Access{Region: motoRegion, RoleARN: motoRole, STSEndpoint: m.endpoint})
	m.must(nil, err)
	t.Cleanup(conns.CloseIdleConnections)
	cfg.BaseEndpoint = &m.endpoint
	m.cfg, m.s3 = cfg, s3.NewFromConfig(cfg, func(o *s3.Options) { o.UsePathStyle = true })
	for _, b := range buckets {
		m.must(m.s3.CreateBucket(t.Context(), &s3.CreateBucketInput{
			Bucket:                    &b,
			CreateBucketConfiguration: &types.CreateBucketConfiguration{LocationConstraint: motoRegion},
		}))
	}
	return m
}

// key creates a KMS key and returns its ARN.
func (m *moto) key() string {
	req, err := http.NewRequest("POST", m.endpoint, strings.NewReader("{}"))
	m.must(nil, err)
	req.Header = http.Header{"X-Amz-Target": {"TrentService.CreateKey"}, "Content-Type": {"application/x-amz-json-1.1"},
		"Authorization": {"AWS4-HMAC-SHA256 Credential=k/20240101/" + motoRegion + "/kms/aws4_request, SignedHeaders=host, Signature=0"}}
	res, err := httpClient.Do(req)
	m.must(nil, err)
	defer res.Body.Close()
	var out struct{ KeyMetadata struct{ Arn string } }
	m.must(nil, json.NewDecoder(res.Body).Decode(&out))
	return out.KeyMetadata.Arn
}

// notify sends a bucket's object events to a new SQS queue, and returns the queue's URL.
func (m *moto) notify(bucket string) string {
	q, err := sqs.NewFromConfig(m.cfg).CreateQueue(m.t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("files")})
	m.must(nil, err)
	m.must(m.s3.PutBucketNotificationConfiguration(m.t.Context(), &s3.PutBucketNotificationConfigurationInput{Bucket: &bucket,
		NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: []types.QueueConfiguration{{
			QueueArn: aws.String("arn:aws:sqs:" + motoRegion + ":111122223333:files"), Events: []types.Event{"s3:ObjectCreated:*"},
		}}}}))
	return *q.QueueUrl
}

func (m *moto) deepStore() string {
	return fmt.Sprintf("s3://deep/c?region=%s&endpoint=%s&stsEndpoint=%[2]s&roleArn=%s&externalId=agreed", motoRegion, m.endpoint, motoRole)
}

func TestMoto(t *testing.T) {
	m := newMoto(t, "deep", "incoming")
	key := m.key()
	put := func(name, content string) {
		m.must(m.s3.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("incoming"), Key: &name, Body: strings.NewReader(content)}))
	}
	put("p/old.json", `{"n":1}`)
	c := &s3Cluster{batchCluster: newBatchClusterWith(t, func(cfg *Config) { cfg.DeepStore, cfg.S3Endpoint = m.deepStore(), m.endpoint })}
	c.conn = c.connect()
	c.exec(fmt.Sprintf(`CREATE TABLE t (n bigint) WITH (stream = s3, stream.path = 's3://incoming/p/', stream.queue = '%s', stream.region = '%s',
		stream.roleArn = '%s', stream.externalId = 'agreed', stream.stsEndpoint = '%s', kms_key = '%s')`,
		m.notify("incoming"), motoRegion, motoRole, m.endpoint, key))
	c.eventually("SELECT sum(n)::bigint FROM t", 1)
	// The bucket will not be listed again for an hour, so new files can be discovered only through
	// SQS events.
	put("p/_no.json", `{"n":7}`)
	put("p/day=1/a b+ä.json", `{"n":20}`)
	c.eventually("SELECT sum(n)::bigint FROM t", 21)
	c.post("/v1/tables/t/backup", `{"name":"b"}`)
	c.eventually("SELECT count(*) FROM system.segments WHERE encryption = 'aws:kms' AND kms_key = '"+key+"'", 1)
	c.post("/v1/backups/b/restore", `{"name":"u","paused":true}`)
	c.eventually("SELECT sum(n)::bigint FROM u", 21)
	m.checkParts(key)
}

// checkParts tests a multipart upload and a change of storage class.
func (m *moto) checkParts(key string) {
	ctx := m.t.Context()
	store, err := objstore.Open(ctx, m.deepStore(), objstore.Options{})
	m.must(nil, err)
	defer store.Close()
	data := bytes.Repeat([]byte("0123456789"), 7<<20)
	m.must(objstore.PutEncrypted(ctx, store, "large", bytes.NewReader(data), int64(len(data)), objstore.SSEKMS, key))
	if info, err := store.Head(ctx, "large"); err != nil || !strings.HasSuffix(info.Version, `-5"`) {
		m.t.Errorf("not in five parts: %+v, %v", info, err)
	}
	m.must(nil, store.Rewrite(ctx, "large", objstore.InClass("STANDARD_IA")))
	if info, err := store.Head(ctx, "large"); err != nil || info.Bytes != int64(len(data)) ||
		info.Storage != (objstore.Storage{Class: "STANDARD_IA", SSE: objstore.SSEKMS, KMSKey: key}) {
		m.t.Errorf("with another class: %+v, %v", info, err)
	}
}
