package awsconf

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const role = "arn:aws:iam::123456789012:role/reader"

func TestValidate(t *testing.T) {
	f := func(want string, properties ...string) {
		t.Helper()
		var a Access
		for i := 0; i < len(properties); i += 2 {
			if !a.Set(properties[i], properties[i+1]) {
				t.Fatalf("%s is unknown", properties[i])
			}
		}
		if got := fmt.Sprint(a.Validate()); !strings.Contains(got, want) {
			t.Errorf("%v: %s", properties, got)
		}
	}
	f("<nil>")
	f("<nil>", "roleArn", role, "externalId", "x", "region", "eu-west-1")
	f("must be set together", "accessKey", "k")
	f("need a roleArn", "externalId", "x")
	f("is not of the form", "roleArn", "arn:aws:iam::123456789012:user/me")
}

// fakeSTS issues keys role-1, role-2, … and implements GetCallerIdentity.
type fakeSTS struct {
	mu      sync.Mutex
	given   int
	expired string
}

func (s *fakeSTS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, key, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	key, _, _ = strings.Cut(key, "/")
	refuse := func(code string) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<ErrorResponse><Error><Code>%s</Code></Error></ErrorResponse>", code)
	}
	switch {
	case key == s.expired:
		refuse("ExpiredToken")
	case r.FormValue("Action") != "AssumeRole":
		fmt.Fprintf(w, "<R><GetCallerIdentityResult><UserId>%s</UserId></GetCallerIdentityResult></R>", key)
	case key != "own" || r.FormValue("ExternalId") != "agreed" || r.FormValue("RoleArn") != role:
		refuse("AccessDenied")
	default:
		s.given++
		fmt.Fprintf(w, "<R><AssumeRoleResult><Credentials><AccessKeyId>role-%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<SessionToken>t</SessionToken><Expiration>%s</Expiration></Credentials></AssumeRoleResult></R>",
			s.given, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	}
}

func TestRole(t *testing.T) {
	fake := new(fakeSTS)
	srv := httptest.NewServer(fake)
	defer srv.Close()
	caller := func(externalID string) func() string {
		cfg, conns, err := Load(t.Context(), Access{
			Region:      "eu-west-1",
			AccessKey:   "own",
			SecretKey:   "s",
			RoleARN:     role,
			ExternalID:  externalID,
			STSEndpoint: srv.URL,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conns.CloseIdleConnections)
		client := sts.NewFromConfig(cfg, func(o *sts.Options) { o.BaseEndpoint = &srv.URL })
		return func() string {
			out, err := client.GetCallerIdentity(t.Context(), nil)
			if err != nil {
				return Explain(err, "me").Error()
			}
			return *out.UserId
		}
	}
	f := func(got, want string) {
		t.Helper()
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	who := caller("agreed")
	f(who(), "role-1")
	f(who(), "role-1")
	fake.mu.Lock()
	fake.expired = "role-1"
	fake.mu.Unlock()
	f(who(), "sts:GetCallerIdentity on me: the credentials have expired")
	f(who(), "role-2")
	f(caller("other")(), "sts:GetCallerIdentity on me: sts:AssumeRole on "+role+": missing permission sts:AssumeRole, or the role's trust policy")
}

func TestExplain(t *testing.T) {
	f := func(call string, status int, code, message string, kind Kind, want string) {
		t.Helper()
		service, operation, _ := strings.Cut(call, " ")
		header := http.Header{"X-Amz-Bucket-Region": {"eu-north-1"}, "Date": {time.Now().Add(-2 * time.Hour).UTC().Format(http.TimeFormat)}}
		cause := &smithy.OperationError{ServiceID: service, OperationName: operation, Err: &smithyhttp.ResponseError{
			Response: &smithyhttp.Response{Response: &http.Response{StatusCode: status, Header: header}},
			Err:      &smithy.GenericAPIError{Code: code, Message: message},
		}}
		err := Explain(cause, "it")
		if KindOf(err) != kind || KindOf(cause) != kind || !errors.Is(err, cause) || !strings.Contains(err.Error(), want) || Explain(err, "again") != err {
			t.Errorf("%s: kind %d, %v", code, KindOf(err), err)
		}
	}
	f("S3 ListObjectsV2", 403, "AccessDenied", "Access Denied", Denied,
		"s3:ListObjectsV2 on it: missing permission s3:ListBucket (AccessDenied: Access Denied)")
	f("S3 PutObject", 403, "AccessDenied", "User: u is not authorized to perform: kms:GenerateDataKey on resource: k",
		Denied, "missing permission kms:GenerateDataKey")
	f("Kinesis GetRecords", 400, "AccessDeniedException", "", Denied, "missing permission kinesis:GetRecords")
	f("Kinesis GetRecords", 400, "KMSAccessDeniedException", "", Denied, "kms:Decrypt")
	f("S3 GetObject", 400, "KMS.DisabledException", "arn:key is disabled.", KeyUnusable, "enable the key (KMS.DisabledException: arn:key")
	f("S3 HeadObject", 301, "", "", OtherRegion, "in region eu-north-1")
	f("S3 GetObject", 404, "NoSuchKey", "", Missing, "was deleted")
	f("S3 PutObject", 503, "SlowDown", "", Throttled, "throttling requests (SlowDown)")
	f("S3 PutObject", 403, "RequestTimeTooSkewed", "", ClockSkew, "clock is 2h0m")
	f("Kinesis GetRecords", 400, "InvalidSignatureException", "Signature expired: 1 is now earlier than 2", ClockSkew, "ahead of AWS")
	f("S3 PutObject", 500, "InternalError", "again", Other, "s3:PutObject on it: InternalError: again")
	if err := Explain(context.Canceled, "it"); err != context.Canceled || Explain(nil, "it") != nil {
		t.Errorf("a cancellation became %v", err)
	}
}

// earlyResponseTransport is a fake HTTP client that responds before it has read the request body to EOF.
type earlyResponseTransport struct{ body io.Reader }

func (e *earlyResponseTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	e.body = r.Body
	_, err := io.CopyN(io.Discard, r.Body, r.ContentLength)
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}, err
}

func TestResponseBeforeRequestEOF(t *testing.T) {
	cfg, client, err := Load(t.Context(), Access{Region: DefaultRegion, AccessKey: "key", SecretKey: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	transport := &earlyResponseTransport{}
	client.Transport = transport
	if _, err := sts.NewFromConfig(cfg).GetCallerIdentity(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, transport.body); err != nil {
		t.Errorf("the transport would drop the connection: %v", err)
	}
}
