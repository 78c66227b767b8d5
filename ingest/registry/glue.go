package registry

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// glueAPI calls the one Glue operation that a consumer needs. It signs the request itself, because
// the SDK's Glue package has hundreds of operations that every build would have to compile.
type glueAPI struct {
	config   aws.Config
	endpoint string
	http     *http.Client
}

const glueEndpointProperty = "endpoint"

var regionName = regexp.MustCompile(`^[a-z0-9-]+$`)

// KnowsGlueProperty reports whether NewGlue reads the property with this key.
func KnowsGlueProperty(key string) bool {
	return key == glueEndpointProperty || new(awsconf.Access).Set(key, "")
}

// NewGlue is like New for the AWS Glue Schema Registry. Without the property "region", it uses
// defaultRegion, or else the region of the environment.
func NewGlue(ctx context.Context, properties map[string]string, defaultRegion string) (*Client, error) {
	g, access := &glueAPI{endpoint: properties[glueEndpointProperty]}, awsconf.Access{Region: defaultRegion}
	delete(properties, glueEndpointProperty)
	maps.DeleteFunc(properties, access.Set)
	err := access.Validate()
	if err == nil {
		g.config, g.http, err = awsconf.Load(ctx, access)
	}
	if err != nil {
		return nil, fmt.Errorf("schema registry: %w", err)
	}
	region := g.config.Region
	if !regionName.MatchString(region) {
		return nil, errors.New("schema registry: set the decoder property region to the AWS region of the Glue registry")
	}
	if g.endpoint == "" {
		if g.endpoint = "https://glue." + region + ".amazonaws.com"; strings.HasPrefix(region, "cn-") {
			g.endpoint += ".cn"
		}
	}
	if u, err := url.Parse(g.endpoint); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("schema registry: endpoint %q is not an HTTP or HTTPS URL", g.endpoint)
	}
	return &Client{glue: g, http: g.http, now: time.Now, known: map[schemaID]*cacheEntry{}, unknown: map[schemaID]*cacheEntry{}}, nil
}

// getSchemaVersion returns a schema, which has no Format if Glue does not know the UUID.
func (g *glueAPI) getSchemaVersion(ctx context.Context, id string) (*ingest.WriterSchema, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	res, err := g.post(ctx, "AWSGlue.GetSchemaVersion", fmt.Appendf(nil, `{"SchemaVersionId":%q}`, id))
	if err != nil { // Do not wrap the error: callers treat a context error as an empty fetch.
		return nil, errors.New("glue:GetSchemaVersion: " + err.Error())
	}
	defer res.Body.Close()
	var doc struct {
		SchemaDefinition, DataFormat, Message string
		ErrorType                             string `json:"__type"`
	}
	err = json.NewDecoder(io.LimitReader(res.Body, maxResponseBytes)).Decode(&doc)
	// In the AWS JSON protocol, an error type has the form [namespace#]name[:uri].
	code, _, _ := strings.Cut(cmp.Or(res.Header.Get("X-Amzn-Errortype"), doc.ErrorType), ":")
	switch code = code[strings.IndexByte(code, '#')+1:]; {
	case code == "EntityNotFoundException":
		return &ingest.WriterSchema{GlueID: id}, nil
	case res.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("glue:GetSchemaVersion: %s", strings.TrimSpace(cmp.Or(code, res.Status)+" "+doc.Message))
	case err != nil || doc.SchemaDefinition == "" || doc.DataFormat == "":
		return nil, errors.New("glue:GetSchemaVersion: the response is not a schema")
	}
	return &ingest.WriterSchema{GlueID: id, Format: doc.DataFormat, Text: doc.SchemaDefinition}, nil
}

func (g *glueAPI) post(ctx context.Context, target string, body []byte) (*http.Response, error) {
	credentials, err := g.config.Credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, g.endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-amz-json-1.1")
	req.Header.Set("X-Amz-Target", target)
	sum := sha256.Sum256(body)
	if err := v4.NewSigner().SignHTTP(ctx, credentials, req, hex.EncodeToString(sum[:]), "glue", g.config.Region, time.Now()); err != nil {
		return nil, err
	}
	return g.http.Do(req)
}
