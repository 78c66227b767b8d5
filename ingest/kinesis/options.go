package kinesis

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// options are the properties of a stream that this source understands.
type options struct {
	access
	limit int32   // records per GetRecords
	rate  float64 // reads per second per shard; 0 for the default
	// fanOut enables enhanced fan-out through consumerARN, consumerName or, by default, the
	// cluster's consumer.
	fanOut                    bool
	consumerARN, consumerName string
	// checkHashKeys drops user records outside the shard's hash key range.
	checkHashKeys bool
	// roleSwitch is Pinot's iamRoleBasedAccessEnabled, nil if it is not given.
	roleSwitch *bool
}

// access identifies a stream and its credentials. Sources with equal access share state.
type access struct {
	awsconf.Access
	name     string // stream name or ARN
	endpoint string
}

// isEmulator reports whether the endpoint is outside AWS.
func (a access) isEmulator() bool {
	return a.endpoint != "" && !strings.Contains(a.endpoint, ".amazonaws.")
}

// maxLimit is the most records that one GetRecords returns.
const maxLimit = 10_000

// Bounds of requests_per_second_limit. The minimum keeps iterators, which last five minutes, from
// expiring. Emulators may allow higher rates than AWS.
const (
	minRate = 0.01
	maxRate = 10_000
)

// iteratorTypes are the accepted values of shardIteratorType. The first two select the table's
// start position and are interpreted elsewhere. The others are accepted for Pinot compatibility;
// reading always resumes after the last consumed record.
var iteratorTypes = []string{"LATEST", "TRIM_HORIZON", "AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER"}

// AWS's limits on reads and bytes per second, shared by all pollers of a shard.
const (
	amazonRate  = 5
	amazonBytes = 2 << 20
)

// properties lists the stream properties that may also be written in SQL style, such as role_arn
// for roleArn. It omits shardIteratorType, which works only in Pinot's spelling.
var properties = []string{
	"region", "endpoint", "accessKey", "secretKey", "roleArn", "externalId", "roleSessionName", "stsEndpoint", "iamRoleBasedAccessEnabled",
	"maxRecordsToFetch", "requests_per_second_limit", "fanOut", "consumerName", "consumerArn", "checkHashKeys",
}

// propertyOf returns the name of a property without its prefix and in Pinot's
// spelling. SQL folds names to lower case, so it uses stream.role_arn for roleArn.
func propertyOf(key string) string {
	name := strings.TrimPrefix(strings.TrimPrefix(key, "stream."), "kinesis.")
	for _, p := range properties {
		if strings.EqualFold(strings.ReplaceAll(p, "_", ""), strings.ReplaceAll(name, "_", "")) {
			return p
		}
	}
	return name
}

// KnowsProperty reports whether the source reads the stream property with this key.
func KnowsProperty(key string) bool {
	return slices.Contains(properties, propertyOf(key)) || key == "shardIteratorType"
}

// readOptions reads Pinot's stream properties, with or without their prefix.
func readOptions(cfg *schema.StreamConfig) (options, []string, error) {
	o := options{limit: maxLimit, access: access{name: cfg.Topic}}
	var warnings []string
	keys := map[string]string{} // maps each property name to the key that it was spelled with
	for _, key := range slices.Sorted(maps.Keys(cfg.Properties)) {
		name, value := propertyOf(key), cfg.Properties[key]
		if other, twice := keys[name]; twice && cfg.Properties[other] != value {
			return o, nil, fmt.Errorf("kinesis: %s and %s are aliases but have different values", other, key)
		}
		keys[name] = key
		warning, err := o.set(name, value)
		if err != nil {
			return o, nil, fmt.Errorf("kinesis: %w", err)
		}
		if warning != "" {
			warnings = append(warnings, fmt.Sprintf("stream property %s %s", key, warning))
		}
	}
	if err := cmp.Or(o.checkStream(), o.checkRole(), o.checkConsumer()); err != nil {
		return o, nil, fmt.Errorf("kinesis: %w", err)
	}
	return o, warnings, nil
}

// set applies one property. It returns a warning if the property is ignored or may not work as
// expected.
func (o *options) set(name, value string) (warning string, err error) {
	switch name {
	case "endpoint":
		o.endpoint = value
	case "consumerName":
		o.consumerName = value
	case "consumerArn":
		o.consumerARN = value
	case "fanOut":
		o.fanOut, err = parseSwitch(name, value)
	case "checkHashKeys":
		o.checkHashKeys, err = parseSwitch(name, value)
	case "iamRoleBasedAccessEnabled":
		o.roleSwitch = new(bool)
		*o.roleSwitch, err = parseSwitch(name, value)
	case "maxRecordsToFetch":
		return "", o.setLimit(value)
	case "requests_per_second_limit":
		return o.setRate(value)
	case "shardIteratorType":
		if !slices.Contains(iteratorTypes, strings.ToUpper(value)) {
			return "", fmt.Errorf("shardIteratorType %q is not supported (supported: %s); "+
				"to start at a timestamp, set stream.kinesis.consumer.prop.auto.offset.reset, e.g. to 2024-05-01T00:00:00Z",
				value, strings.Join(iteratorTypes, ", "))
		}
	case "sessionDurationSeconds", "asyncSessionUpdateEnabled":
		return "has no effect: roles are assumed for one hour and renewed automatically", nil
	default:
		if !o.Set(name, value) {
			return "has no effect", nil
		}
	}
	return "", err
}

func parseSwitch(name, value string) (bool, error) {
	switch strings.ToLower(value) {
	case "on":
		return true, nil
	case "off":
		return false, nil
	}
	on, err := strconv.ParseBool(value)
	if err != nil {
		return false, fmt.Errorf("%s %q is neither true nor false", name, value)
	}
	return on, nil
}

func (o *options) setLimit(value string) error {
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil || n < 1 || n > maxLimit {
		return fmt.Errorf("maxRecordsToFetch %q is not a number from 1 to %d", value, maxLimit)
	}
	o.limit = int32(n)
	return nil
}

func (o *options) setRate(value string) (warning string, err error) {
	o.rate, err = strconv.ParseFloat(value, 64)
	if err != nil || !(o.rate >= minRate && o.rate <= maxRate) {
		return "", fmt.Errorf("requests_per_second_limit %q is not a number from %v to %v", value, minRate, maxRate)
	}
	if o.rate > amazonRate {
		return fmt.Sprintf("is %s, but Kinesis allows only %d reads per second per shard across all consumers", value, amazonRate), nil
	}
	return "", nil
}

const nameText = `[\w.-]{1,128}`

var (
	consumerNameText = regexp.MustCompile(`^` + nameText + `$`)
	streamARNText    = regexp.MustCompile(`^arn:[\w-]+:kinesis:([\w-]+):\d{12}:stream/` + nameText + `$`)
	consumerARNText  = regexp.MustCompile(`^(arn:.*:stream/(` + nameText + `))/consumer/` + nameText + `:\d+$`)
)

// checkStream validates the stream name and derives the region from an ARN.
func (o *options) checkStream() error {
	if o.name == "" {
		return errors.New("the stream name is missing")
	}
	if !strings.HasPrefix(o.name, "arn:") {
		return nil
	}
	m := streamARNText.FindStringSubmatch(o.name)
	switch {
	case m == nil:
		return fmt.Errorf("stream %q is not of the form arn:aws:kinesis:eu-west-1:123456789012:stream/name", o.name)
	case o.Region != "" && o.Region != m[1]:
		return fmt.Errorf("region is %s, but stream %s is in %s", o.Region, o.name, m[1])
	}
	o.Region = m[1]
	return nil
}

// checkRole drops the role if iamRoleBasedAccessEnabled is false, as Pinot does. If the property is
// absent, a configured role is used.
func (o *options) checkRole() error {
	switch {
	case o.roleSwitch == nil:
	case !*o.roleSwitch:
		o.RoleARN, o.ExternalID, o.SessionName, o.STSEndpoint = "", "", "", ""
	case o.RoleARN == "":
		return errors.New("iamRoleBasedAccessEnabled requires roleArn; omit both to use the machine's role")
	}
	return o.Validate()
}

func (o *options) checkConsumer() error {
	switch {
	case o.consumerName == "" && o.consumerARN == "":
		return nil
	case !o.fanOut:
		return errors.New("consumerName and consumerArn require fanOut to be true")
	case o.consumerARN == "" && !consumerNameText.MatchString(o.consumerName):
		return fmt.Errorf("consumerName %q must be at most 128 letters, digits, underscores, periods and hyphens", o.consumerName)
	case o.consumerARN == "":
		return nil
	case o.consumerName != "":
		return errors.New("consumerName and consumerArn are mutually exclusive")
	}
	m := consumerARNText.FindStringSubmatch(o.consumerARN)
	if m == nil || o.name != m[1] && o.name != m[2] {
		return fmt.Errorf("consumerArn %q is not a consumer ARN of stream %s: expected <stream ARN>/consumer/<name>:<timestamp>", o.consumerARN, o.name)
	}
	return nil
}
