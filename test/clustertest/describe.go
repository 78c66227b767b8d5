package clustertest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// describedBytes limits the size of each HTTP response and log tail in the output of describe.
	describedBytes = 6000
	// describeTimeout limits the HTTP requests of describe, because the cluster may be hung.
	describeTimeout = 10 * time.Second
)

// describe returns the state of the cluster as its controllers report it, and the tail of the log
// of every process.
func (c *Cluster) describe() string {
	ctx, cancel := context.WithTimeout(context.Background(), describeTimeout)
	defer cancel()
	paths := []string{"/v1/status", "/v1/instances", "/v1/jobs"}
	var list struct{ Tables []string }
	if c.Call(ctx, "GET", "/tables", nil, &list) == nil {
		for _, table := range list.Tables {
			paths = append(paths, "/v1/tables/"+table+"/consuming", "/v1/tables/"+table+"/segments?faulty=true")
		}
	}
	var out strings.Builder
	for _, path := range paths {
		var body json.RawMessage
		if err := c.Call(ctx, "GET", path, nil, &body); err != nil {
			body = []byte(err.Error())
		}
		fmt.Fprintf(&out, "== GET %s\n%s\n", path, body[:min(len(body), describedBytes)])
	}
	for _, name := range c.logFiles() {
		if raw, err := os.ReadFile(name); err == nil {
			fmt.Fprintf(&out, "== log of %s\n%s\n", filepath.Base(filepath.Dir(name)), raw[max(len(raw)-describedBytes, 0):])
		}
	}
	return out.String()
}
