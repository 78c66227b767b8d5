package bucket

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCredentialsInSQLSpelling(t *testing.T) {
	cfg := &schema.StreamConfig{Topic: "s3://b/p/", Properties: map[string]string{"stream.access_key": "id", "stream.secret_key": "secret"}}
	o, warnings, err := readOptions(cfg)
	if err != nil || len(warnings) > 0 || o.s3.Access.AccessKey != "id" || o.s3.Access.SecretKey != "secret" {
		t.Errorf("got %+v, warnings %v, error %v", o.s3.Access, warnings, err)
	}
}
