package awsconf

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// Kind classifies a failure by its remedy.
type Kind int

// The kinds of failures.
const (
	Other       Kind = iota // network error, service error or bad request
	Denied                  // a permission is missing
	BadIdentity             // there are no credentials, or AWS does not know them
	Expired                 // temporary credentials have expired
	KeyUnusable             // the KMS key is disabled, about to be deleted, or gone
	OtherRegion             // the resource is in a different region
	Missing                 // the object, bucket, stream or queue does not exist
	Archived                // the object must be restored before it can be read
	Throttled
	ClockSkew
)

var kinds = map[string]Kind{
	"AccessDenied": Denied, "AccessDeniedException": Denied, "Forbidden": Denied, "AllAccessDisabled": Denied,
	"KMSAccessDeniedException": Denied, "KMS.AccessDeniedException": Denied, "KmsAccessDenied": Denied,

	"InvalidAccessKeyId": BadIdentity, "SignatureDoesNotMatch": BadIdentity, "InvalidSignatureException": BadIdentity,
	"UnrecognizedClientException": BadIdentity, "InvalidClientTokenId": BadIdentity, "InvalidToken": BadIdentity,

	"ExpiredToken": Expired, "ExpiredTokenException": Expired, "TokenRefreshRequired": Expired,

	"KMS.DisabledException": KeyUnusable, "KMS.KMSInvalidStateException": KeyUnusable, "KMS.NotFoundException": KeyUnusable,
	"KMSDisabledException": KeyUnusable, "KMSInvalidStateException": KeyUnusable, "KMSNotFoundException": KeyUnusable,
	"KmsDisabled": KeyUnusable, "KmsInvalidState": KeyUnusable, "KmsNotFound": KeyUnusable,

	"PermanentRedirect": OtherRegion, "MovedPermanently": OtherRegion, "AuthorizationHeaderMalformed": OtherRegion,
	"IllegalLocationConstraintException": OtherRegion,

	"NoSuchKey": Missing, "NotFound": Missing, "NoSuchBucket": Missing, "ResourceNotFoundException": Missing,
	"QueueDoesNotExist": Missing, "AWS.SimpleQueueService.NonExistentQueue": Missing,

	"InvalidObjectState": Archived,

	"SlowDown": Throttled, "Throttling": Throttled, "ThrottlingException": Throttled, "RequestThrottled": Throttled,
	"ProvisionedThroughputExceededException": Throttled, "LimitExceededException": Throttled,
	"KMSThrottlingException": Throttled, "KMS.ThrottlingException": Throttled,

	"RequestTimeTooSkewed": ClockSkew, "RequestExpired": ClockSkew, "RequestInTheFuture": ClockSkew,
}

// permissions maps API calls to IAM actions where the names differ.
var permissions = map[string]string{
	"s3:HeadObject": "s3:GetObject", "s3:ListObjectsV2": "s3:ListBucket", "s3:HeadBucket": "s3:ListBucket",
	"s3:CreateMultipartUpload": "s3:PutObject", "s3:UploadPart": "s3:PutObject", "s3:CompleteMultipartUpload": "s3:PutObject",
	"s3:CopyObject": "s3:GetObject and s3:PutObject", "s3:UploadPartCopy": "s3:GetObject and s3:PutObject",
	"sqs:DeleteMessageBatch": "sqs:DeleteMessage",
}

// Error describes a failed AWS call for an operator.
type Error struct {
	Kind Kind
	// Call is the operation, such as "s3:GetObject", and Resource is its target.
	Call, Resource string
	// Code, Message and Status come from the response, and are zero without one.
	Code, Message string
	Status        int
	// Region is the resource's region, if the response names it.
	Region string

	ahead time.Duration // local clock minus AWS's clock
	cause error
}

// Explain converts an SDK error to an *Error about resource. Nil, cancellations and explained
// errors are unchanged. If assuming a role failed, the *Error is about the role.
func Explain(err error, resource string) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	var op *smithy.OperationError
	if !errors.As(err, &op) {
		return err
	}
	if e := new(Error); errors.As(op.Err, &e) {
		return fmt.Errorf("%s on %s: %w", callOf(op), resource, e)
	} else if errors.As(err, &e) {
		return err
	}
	e := read(err)
	e.Call, e.Resource = callOf(op), resource
	return e
}

// KindOf classifies an SDK error or *Error.
func KindOf(err error) Kind {
	if err == nil {
		return Other
	}
	if e := new(Error); errors.As(err, &e) {
		return e.Kind
	}
	return read(err).Kind
}

func callOf(op *smithy.OperationError) string {
	return strings.ToLower(op.ServiceID) + ":" + op.OperationName
}

// read extracts the service's response from err.
func read(err error) *Error {
	e := &Error{cause: err}
	if api := smithy.APIError(nil); errors.As(err, &api) {
		e.Code, e.Message = api.ErrorCode(), api.ErrorMessage()
		e.Kind = kinds[e.Code]
	}
	if resp := new(smithyhttp.ResponseError); errors.As(err, &resp) && resp.Response != nil && resp.Response.Response != nil {
		e.Status, e.Region = resp.HTTPStatusCode(), resp.Response.Header.Get("X-Amz-Bucket-Region")
		if there, err := http.ParseTime(resp.Response.Header.Get("Date")); err == nil {
			e.ahead = time.Since(there).Truncate(time.Second)
		}
	}
	switch {
	case strings.HasPrefix(e.Message, "Signature expired"), strings.HasPrefix(e.Message, "Signature not yet current"):
		e.Kind = ClockSkew
	case e.Code == "" && strings.Contains(err.Error(), "get identity: get credentials"):
		e.Kind = BadIdentity // the SDK has no error type for this failure
	case e.Kind == Other && e.Status == http.StatusMovedPermanently:
		e.Kind = OtherRegion
	}
	return e
}

// Error implements error.
func (e *Error) Error() string {
	text := e.Call + " on " + e.Resource + ": "
	if why := e.why(); why != "" {
		return text + why + " (" + e.detail() + ")"
	}
	return text + e.detail()
}

// Unwrap returns the error of the SDK.
func (e *Error) Unwrap() error { return e.cause }

// detail returns the underlying message without request IDs, so repeated failures compare equal.
func (e *Error) detail() string {
	switch op := new(smithy.OperationError); {
	case e.Code != "" && e.Message != "" && e.Message != e.Code:
		return e.Code + ": " + e.Message
	case e.Code != "":
		return e.Code
	case errors.As(e.cause, &op):
		return op.Err.Error()
	}
	return e.cause.Error()
}

func (e *Error) why() string {
	switch e.Kind {
	case Denied:
		return e.denial()
	case BadIdentity:
		return "no valid AWS credentials were found"
	case Expired:
		return "the credentials have expired; role credentials are renewed automatically, but a token in the environment is not"
	case KeyUnusable:
		return "the resource's KMS key is disabled, pending deletion or deleted; enable the key"
	case OtherRegion:
		if e.Region != "" {
			return "the resource is in region " + e.Region
		}
		return "the resource is in another region"
	case Missing:
		return "the resource does not exist, or was deleted"
	case Archived:
		return "the object is archived; restore it to a storage class with immediate access"
	case Throttled:
		return "AWS is throttling requests"
	case ClockSkew:
		if e.ahead < 0 {
			return fmt.Sprintf("the system clock is %v behind AWS; synchronize it", -e.ahead)
		}
		return fmt.Sprintf("the system clock is %v ahead of AWS; synchronize it", e.ahead)
	}
	return ""
}

// deniedAction extracts the IAM action, possibly a KMS one, from an AWS error message.
var deniedAction = regexp.MustCompile(`not authorized to perform:? ([a-z0-9-]+:\w+)`)

func (e *Error) denial() string {
	permission := e.Call
	if m := deniedAction.FindStringSubmatch(e.Message); m != nil {
		permission = m[1]
	} else if strings.HasPrefix(strings.ToUpper(e.Code), "KMS") {
		permission = "kms:Decrypt or kms:GenerateDataKey for the resource's KMS key"
	} else if p, ok := permissions[e.Call]; ok {
		permission = p
	}
	text := "missing permission " + permission
	if e.Call == "sts:AssumeRole" {
		text += ", or the role's trust policy does not allow this caller and externalId"
	}
	return text
}
