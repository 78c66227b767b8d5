//go:build integration

package node

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// TestIceberg runs the examples of the Iceberg documentation, and reads the tables with DuckDB and
// pyiceberg.
func TestIceberg(t *testing.T) {
	cfg := testConfig(t)
	cfg.S3Endpoint = os.Getenv("ALLUVIUM_TEST_S3")
	python := os.Getenv("ALLUVIUM_TEST_ICEBERG")
	if cfg.S3Endpoint == "" || python == "" {
		t.Skip("ALLUVIUM_TEST_S3 names no endpoint, or ALLUVIUM_TEST_ICEBERG no Python")
	}
	n := start(t, cfg)
	lake := fmt.Sprintf("s3://alluvium/lake/%d", time.Now().UnixNano())
	const page = "../docs/querying/iceberg.md"
	runText(t, connect(t, n), strings.ReplaceAll(readPage(t, page), "s3://lake", lake))
	if out, err := exec.Command(python, "../scripts/compat/iceberg_page.py", page, lake, cfg.S3Endpoint).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// TestCopyS3 copies a table to and from prefixes of a bucket.
func TestCopyS3(t *testing.T) {
	cfg := testConfig(t)
	cfg.S3Endpoint = os.Getenv("ALLUVIUM_TEST_S3")
	if cfg.S3Endpoint == "" {
		t.Skip("ALLUVIUM_TEST_S3 names no endpoint")
	}
	n := start(t, cfg)
	makeTable(t, n, "notes")
	checkCopyFiles(t, connect(t, n), fmt.Sprintf("s3://alluvium/copies/%d", time.Now().UnixNano()))
}
