package stream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/bucket"
	"github.com/alluviumdb/alluvium/ingest/kafka"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

// References opens streams whose properties refer to local secrets: ${env:NAME} for an environment
// variable, or ${file:/path} for a file's content. Any user who can create a table controls these
// names, so access is restricted to allowlists.
type References struct {
	// EnvPrefixes are the allowed prefixes of environment variable names.
	EnvPrefixes []string
	// Dirs are the directories whose files may be read. Subdirectories are excluded.
	Dirs []string
	// S3Endpoint is the default endpoint of S3 sources; "" means AWS.
	S3Endpoint string
}

var referenceText = regexp.MustCompile(`\$\{(env|file):([^{}]*)\}`)

// maxSecretBytes limits the size of a secret file.
const maxSecretBytes = 64 << 10

// Producer opens a Kafka topic for writing. Like Open, it first expands secret references in the
// properties.
func (r *References) Producer(ctx context.Context, topic string, properties map[string]string) (*kafka.Producer, error) {
	cfg, secrets, err := r.resolve(&schema.StreamConfig{Kind: "kafka", Topic: topic, Properties: properties})
	if err != nil {
		return nil, err
	}
	p, err := kafka.NewProducer(ctx, cfg)
	return p, redactError(err, secrets)
}

// Open is like the package-level Open, but first expands secret references. It redacts secrets from
// its error, its warnings and the errors that the source passes to onRetry.
func (r *References) Open(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error) {
	own, secrets, err := r.resolve(cfg)
	if err != nil {
		return nil, nil, err
	}
	if report := onRetry; report != nil {
		onRetry = func(partition uint32, attempt int, err error) { report(partition, attempt, redactError(err, secrets)) }
	}
	src, warnings, err := Open(ctx, own, onRetry)
	for i := range warnings {
		warnings[i] = redact.Values(warnings[i], secrets)
	}
	return src, warnings, redactError(err, secrets)
}

// Deregister deletes the cluster's Kinesis fan-out consumers for a stream config that is no longer
// read (left). It retains consumers that the remaining configs (others) still use.
func (r *References) Deregister(ctx context.Context, left *schema.StreamConfig, others []*schema.StreamConfig) error {
	if !isKinesis(left) {
		return nil
	}
	var stay []*schema.StreamConfig
	for _, other := range others {
		if !isKinesis(other) {
			continue
		}
		if own, _, err := r.resolve(other); err == nil {
			other = own
		}
		stay = append(stay, other.All()...)
	}
	own, secrets, err := r.resolve(left)
	if err != nil {
		// This server cannot resolve the stream's secrets, so it cannot have opened the stream and
		// has nothing to deregister.
		return nil
	}
	for _, one := range own.All() {
		err = errors.Join(err, hub.Deregister(ctx, one, stay))
	}
	return redactError(err, secrets)
}

func isKinesis(cfg *schema.StreamConfig) bool { return strings.EqualFold(cfg.Kind, "kinesis") }

// resolve returns the config with its secret references expanded, and the values of the secrets.
func (r *References) resolve(cfg *schema.StreamConfig) (_ *schema.StreamConfig, secrets []string, _ error) {
	var errs []error
	expand := func(key, value string) string {
		out, found, err := r.expand(value)
		if err != nil {
			errs = append(errs, fmt.Errorf("stream property %s: %w", key, err))
		}
		secrets = append(secrets, found...)
		return out
	}
	var all []*schema.StreamConfig
	for _, one := range cfg.All() {
		own := *one
		own.Topic, own.Properties = expand("topic", one.Topic), map[string]string{}
		if one.Kind == "s3" {
			own.Properties[bucket.DefaultEndpoint] = r.S3Endpoint
		}
		for _, key := range slices.Sorted(maps.Keys(one.Properties)) {
			own.Properties[key] = expand(key, one.Properties[key])
		}
		all, secrets = append(all, &own), append(secrets, redact.SecretValues(own.Properties)...)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, nil, err
	}
	for _, one := range all {
		if err := r.checkFiles(one); err != nil {
			return nil, nil, redactError(err, secrets)
		}
	}
	all[0].Others = all[1:]
	return all[0], secrets, nil
}

// expand replaces the references in value and also returns the substituted secrets.
func (r *References) expand(value string) (out string, found []string, err error) {
	var errs []error
	out = referenceText.ReplaceAllStringFunc(value, func(ref string) string {
		m := referenceText.FindStringSubmatch(ref)
		read := r.variable
		if m[1] == "file" {
			read = r.file
		}
		v, err := read(m[2])
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", ref, err))
		}
		found = append(found, v)
		return v
	})
	return out, found, errors.Join(errs...)
}

func (r *References) variable(name string) (string, error) {
	if !slices.ContainsFunc(r.EnvPrefixes, func(p string) bool { return p != "" && strings.HasPrefix(name, p) }) {
		return "", fmt.Errorf("stream properties can reference only environment variables whose names begin with %s (server flag --secret-env)",
			strings.Join(r.EnvPrefixes, ", "))
	}
	v, ok := os.LookupEnv(name)
	if !ok {
		return "", errors.New("the environment variable is not set on the server")
	}
	return v, nil
}

// inDirs reports whether path names a file directly in one of Dirs.
func (r *References) inDirs(path string) bool {
	in := filepath.Dir(path)
	return filepath.IsAbs(path) && filepath.Clean(path) == path && slices.ContainsFunc(r.Dirs, func(d string) bool { return filepath.Clean(d) == in })
}

// checkPath returns an error if a stream must not read a file. Files that hold the keys of column
// privacy rules are forbidden, because a stream config can send what it reads to any host.
func (r *References) checkPath(path string) error {
	if !r.inDirs(path) {
		return fmt.Errorf("stream properties can reference only files located directly in %s (server flag --secret-dirs)", strings.Join(r.Dirs, ", "))
	}
	if _, _, isKey := schema.ParseKeyReference("${file:" + path + "}"); isKey {
		return errors.New("stream properties cannot reference files that contain privacy keys")
	}
	return nil
}

// checkFiles applies checkPath to the key stores and trust stores of a stream.
func (r *References) checkFiles(cfg *schema.StreamConfig) error {
	for _, path := range kafka.Files(cfg.Properties) {
		if err := r.checkPath(path); err != nil {
			return fmt.Errorf("file %s: %w", path, err)
		}
	}
	return nil
}

// CheckPrivacyKeys returns an error if a table config names a privacy key file outside of Dirs.
func (r *References) CheckPrivacyKeys(cfg *schema.TableConfig) error {
	for _, rule := range cfg.Ingestion.Privacy {
		if _, path, _ := schema.ParseKeyReference(rule.Key); path != "" && !r.inDirs(path) {
			return fmt.Errorf("privacyConfigs: the key file for column %q must be located directly in %s (controller flag --secret-dirs)",
				rule.Column, strings.Join(r.Dirs, ", "))
		}
	}
	return nil
}

func (r *References) file(path string) (string, error) {
	if err := r.checkPath(path); err != nil {
		return "", err
	}
	st, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", errors.New("the secret file does not exist on the server")
	case err != nil:
		return "", errors.New("the server cannot read the secret file")
	case !st.Mode().IsRegular() || st.Size() > maxSecretBytes:
		return "", fmt.Errorf("the secret file must be a regular file of at most %d bytes", maxSecretBytes)
	}
	f, err := os.Open(path)
	if err != nil {
		return "", errors.New("the server cannot read the secret file")
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxSecretBytes))
	return strings.TrimRight(string(b), "\r\n"), err
}

// redactedError is an error with secrets removed from its message.
type redactedError struct {
	error
	text string
}

func (e *redactedError) Error() string { return e.text }

// Unwrap returns the original, unredacted error.
func (e *redactedError) Unwrap() error { return e.error }

func redactError(err error, secrets []string) error {
	if err == nil {
		return nil
	}
	text := redact.Values(err.Error(), secrets)
	if text == err.Error() {
		return err
	}
	return &redactedError{err, text}
}
