package bucket

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// options are the properties of a stream that this source understands.
type options struct {
	bucket, prefix string
	glob           string // pattern that the whole S3 object key must match; "" matches all
	s3             objstore.Options
	files          file.Options
	poll           time.Duration // listing interval
	queueURL       string
}

const (
	defaultPoll = 10 * time.Second
	// defaultPollWithQueue is long because listing then only has to catch missed notifications.
	defaultPollWithQueue = time.Hour
	minPoll              = 10 * time.Millisecond
)

// DefaultEndpoint is the property in which a server passes its own non-AWS S3 endpoint. A table's
// endpoint takes precedence.
const DefaultEndpoint = "alluvium.s3.default.endpoint"

// awsNames are the stream properties that map to objstore.Options. In SQL they are written in snake
// case, such as access_key.
var awsNames = []string{"region", "endpoint", "accessKey", "secretKey", "roleArn", "externalId", "roleSessionName", "stsEndpoint", "requesterPays"}

// KnowsProperty reports whether the source reads the stream property with this key.
func KnowsProperty(key string) bool {
	// Set the property on throwaway options to find out whether its name is recognized. An error
	// about the empty value is irrelevant.
	known, _ := new(options).set(schema.S3PropertyName(key), "")
	return known
}

// readOptions parses the properties. The prefixes "stream.s3." and "stream." are optional.
func readOptions(cfg *schema.StreamConfig) (o options, warnings []string, err error) {
	if err := o.setAddress(cfg.Topic); err != nil {
		return o, nil, err
	}
	o.s3.S3Endpoint = cfg.Properties[DefaultEndpoint]
	for _, key := range slices.Sorted(maps.Keys(cfg.Properties)) {
		known, err := o.set(schema.S3PropertyName(key), cfg.Properties[key])
		if err != nil {
			return o, nil, fmt.Errorf("%s: %w", key, err)
		}
		if !known && key != DefaultEndpoint {
			warnings = append(warnings, fmt.Sprintf("stream property %s has no effect", key))
		}
	}
	switch {
	case o.poll == 0 && o.queueURL != "":
		o.poll = defaultPollWithQueue
	case o.poll == 0:
		o.poll = defaultPoll
	}
	return o, warnings, o.s3.Access.Validate()
}

// setAddress parses s3://bucket/prefix, where the prefix may end in a glob pattern.
func (o *options) setAddress(address string) error {
	rest, ok := strings.CutPrefix(address, "s3://")
	if o.bucket, o.prefix, _ = strings.Cut(rest, "/"); !ok || o.bucket == "" || strings.ContainsAny(o.bucket, "?#@*") {
		return fmt.Errorf("%q is not of the form s3://bucket/prefix/", address)
	}
	if at := strings.IndexAny(o.prefix, "*?[{"); at >= 0 {
		if o.glob, o.prefix = o.prefix, o.prefix[:at]; !doublestar.ValidatePattern(o.glob) {
			return fmt.Errorf("%q is not a valid glob pattern", address)
		}
	}
	return nil
}

func (o *options) set(name, value string) (known bool, err error) {
	if i := slices.IndexFunc(awsNames, func(n string) bool { return strings.EqualFold(n, strings.ReplaceAll(name, "_", "")) }); i >= 0 {
		return o.s3.Set(awsNames[i], value)
	}
	switch name {
	case "format":
		o.files.Format, err = file.ParseFormat(value)
	case "delimiter":
		if value = strings.ReplaceAll(value, `\t`, "\t"); len(value) != 1 {
			return true, errors.New("the delimiter must be a single byte")
		}
		o.files.Delimiter = value[0]
	case "columns":
		o.files.Header = nil
		for column := range strings.SplitSeq(value, ",") {
			o.files.Header = append(o.files.Header, strings.TrimSpace(column))
		}
	case "null":
		o.files.Null = value
	case "poll":
		if o.poll, err = time.ParseDuration(value); err != nil || o.poll < minPoll {
			return true, fmt.Errorf("%q must be a duration such as 10s or 5m, and at least %v", value, minPoll)
		}
	case "queue":
		o.queueURL = value
	default:
		return false, nil
	}
	return true, err
}

// ignoredSuffixes mark directories and files that are still being written.
var ignoredSuffixes = []string{"/", "_$folder$", ".tmp", ".temp", ".part", ".partial", ".inprogress", ".pending", "._copying_"}

// matches reports whether key is a complete file of this stream. Only path components below the
// prefix are checked for hidden names.
func (o *options) matches(key string) bool {
	if !strings.HasPrefix(key, o.prefix) || o.glob != "" && !doublestar.MatchUnvalidated(o.glob, key) {
		return false
	}
	for name := range strings.SplitSeq(key[strings.LastIndexByte(o.prefix, '/')+1:], "/") {
		if hive.Hidden(name) {
			return false
		}
	}
	lower := strings.ToLower(key)
	return !slices.ContainsFunc(ignoredSuffixes, func(end string) bool { return strings.HasSuffix(lower, end) })
}
