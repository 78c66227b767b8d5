package kinesis

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

const (
	otherAccount = "123456789012"
	role         = "arn:aws:iam::" + otherAccount + ":role/reader"
	otherStream  = "arn:aws:kinesis:us-east-1:" + otherAccount + ":stream/events"
)

func TestStreamOfAnotherAccountByARN(t *testing.T) {
	inBubble(t, 3, func(fx *fixture) {
		fx.fake.SetPageSize(2)
		fx.putOne("x")
		arn := fx.fake.SetAccount(fx.stream, otherAccount)
		if _, err := fx.src.Partitions(fx.ctx); !errors.Is(err, ingest.ErrNoStream) {
			t.Errorf("by name: %v", err)
		}
		made, err := fx.client.RegisterStreamConsumer(fx.ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: &arn, ConsumerName: aws.String("guest")})
		fx.must(err)
		fx.stream = arn
		for _, props := range []map[string]string{{"region": ""}, {"fanOut": "true", "consumerArn": *made.Consumer.ConsumerARN}} {
			src := fx.table(props)
			values, _ := fx.read(fx.follow(src, trimHorizon), 1)
			expect(t, "values", values, "[x]")
			expect(t, "shards", len(src.shards), 3)
		}
		expect(t, "calls", []int{fx.fake.Calls("SubscribeToShard"), fx.fake.Calls("DescribeStreamConsumer")}, "[1 0]")
	})
}

func TestRoleIsAssumedAndRenewed(t *testing.T) {
	testutil.Slow(t)
	inBubble(t, 1, func(fx *fixture) {
		fx.fake.AddRole(role, "agreed")
		fx.fake.SetAccount(fx.stream, otherAccount)
		_, err := fx.table(map[string]string{"roleArn": role, "externalId": "guessed"}).Partitions(fx.ctx)
		contains(t, fmt.Sprint(err), "sts:AssumeRole on "+role, "externalId")

		src := fx.table(map[string]string{"iamRoleBasedAccessEnabled": "true", "roleArn": role, "externalId": "agreed", "requests_per_second_limit": "0.2"})
		fx.client = src.stream.api
		r := fx.follow(src, trimHorizon)
		fx.expectNoRecords(70*time.Minute, r)
		fx.delay("after the first session", r)
		expect(t, "fault", fx.events.takeError(), nil)

		fx.fake.FailAlways("AssumeRole", "AccessDenied")
		fx.fake.ExpireSessions()
		fx.expectNoRecords(30*time.Second, r)
		contains(t, fx.events.takeError(), "sts:AssumeRole on "+role+": missing permission sts:AssumeRole")
		fx.fake.FailAlways("AssumeRole", "")
		fx.delay("with a new session", r)
	})
}

// A persistent error is reported every few seconds, and reading resumes once it clears.
func TestErrorsAreExplained(t *testing.T) {
	f := func(operation, code string, want ...string) {
		t.Helper()
		inBubble(t, 1, func(fx *fixture) {
			r := fx.follow(fx.src, trimHorizon)
			fx.delay("before", r)
			fx.fake.FailAlways(operation, code)
			fx.fake.ExpireIterators()
			fx.putOne("meanwhile")
			for range 10 {
				fx.expectNoRecords(5800*time.Millisecond, r)
				contains(t, fx.events.takeError(), append(want, "kinesis:"+operation+" on events")...)
			}
			fx.fake.FailAlways(operation, "")
			values, _ := fx.read(r, 1)
			expect(t, "values", values, "[meanwhile]")
		})
	}
	f("GetRecords", "AccessDeniedException", "missing permission kinesis:GetRecords")
	f("GetShardIterator", "AccessDeniedException", "missing permission kinesis:GetShardIterator")
	f("DescribeStreamSummary", "AccessDeniedException", "missing permission kinesis:DescribeStreamSummary")
	f("GetRecords", "KMSAccessDeniedException", "kms:Decrypt")
	f("GetRecords", "KMSDisabledException", "enable the key")
	f("GetRecords", "ExpiredTokenException", "have expired")
	f("GetRecords", "ProvisionedThroughputExceededException", "are throttled (all consumers of a shard share its read limit)")
}

// The SDK corrects its clock from the error response, so only one call fails.
func TestClockSkew(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.putOne("x")
		fx.fake.SetSkew(20 * time.Minute)
		values, _ := fx.read(fx.open(0, trimHorizon), 1)
		expect(t, "values", values, "[x]")
		contains(t, fx.events.takeError(), "kinesis:GetShardIterator on events: the system clock is 20m0s behind")
	})
}

func TestBacklogPollingRespectsThroughputLimit(t *testing.T) {
	testutil.Slow(t)
	inBubble(t, 1, func(fx *fixture) {
		fx.fake.LimitReads()
		for range 12 {
			fx.putOne(strings.Repeat(" ", 1<<20))
		}
		fx.read(fx.open(0, trimHorizon), 12)
		expect(t, "throttled", fx.usage().Throttled, 0)
	})
}

func TestCost(t *testing.T) {
	f := func(mode types.StreamMode, fanOut string, perGB, perHour float64) {
		t.Helper()
		inBubble(t, 1, func(fx *fixture) {
			fx.stream = "priced"
			_, err := fx.client.CreateStream(fx.ctx, &kinesis.CreateStreamInput{
				StreamName:        &fx.stream,
				StreamModeDetails: &types.StreamModeDetails{StreamMode: mode},
			})
			fx.must(err)
			r := fx.follow(fx.table(map[string]string{"fanOut": fanOut}), trimHorizon)
			fx.expectNoRecords(5*time.Second, r)
			fx.delay(strings.Repeat(" ", 1<<16-1), r) // 64 KiB including the one-byte partition key
			u := fx.hub.Usage()[1]
			expect(t, "usage", []any{u.Stream, u.Billing, u.PushedBytes + u.PolledBytes, u.ShardHours > 0}, []any{"priced", mode, 1 << 16, fanOut})
			if want := perGB/(1<<14) + perHour*u.ShardHours; math.Abs(u.Dollars-want) > 1e-12 {
				t.Errorf("%s: %v dollars, want %v", mode, u.Dollars, want)
			}
		})
	}
	f(types.StreamModeProvisioned, "false", 0, 0)
	f(types.StreamModeProvisioned, "true", 0.013, 0.015)
	f(types.StreamModeOnDemand, "false", 0.04, 0)
	f(types.StreamModeOnDemand, "true", 0.05, 0)
}

func TestOptionsOfAccess(t *testing.T) {
	f := func(want, topic string, props ...string) {
		t.Helper()
		cfg := &schema.StreamConfig{Topic: topic, Properties: map[string]string{}}
		for i := 0; i < len(props); i += 2 {
			cfg.Properties[props[i]] = props[i+1]
		}
		o, warnings, err := readOptions(cfg)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s|%s|%s|%v|%v", o.Region, o.RoleARN, o.ExternalID, o.fanOut, warnings)
		}
		contains(t, got, want)
	}
	f("us-east-1|||false|[]", otherStream)
	f("x|"+role+"|e|true|[]", "s", "stream.region", "x", "stream.role_arn", role, "stream.kinesis.externalid",
		"e", "stream.kinesis.externalId", "e", "stream.fan_out", "on")
	f("|||false|[]", "s", "iamRoleBasedAccessEnabled", "false", "roleArn", role, "externalId", "e")
	f("assumed for one hour", "s", "roleArn", role, "sessionDurationSeconds", "900")
	f("is in us-east-1", otherStream, "region", "eu-west-1")
	f("is not of the form", "arn:aws:sqs:us-east-1:123456789012:queue")
	f("is not of the form", "s", "roleArn", "reader")
	f("need a roleArn", "s", "externalId", "e")
	f("are aliases but have different values", "s", "region", "a", "stream.region", "b")
	f("neither true nor false", "s", "fanOut", "enhanced")
	f("require fanOut", "s", "consumerName", "c")
	f("letters", "s", "fanOut", "true", "consumerName", "a b")
	f("are mutually exclusive", "events", "fanOut", "true", "consumerName", "c", "consumerArn", otherStream+"/consumer/c:1")
	f("is not a consumer ARN of stream s", "s", "fanOut", "true", "consumerArn", otherStream+"/consumer/c:1")
}
