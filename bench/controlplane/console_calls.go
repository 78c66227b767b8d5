package controlplane

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"time"
)

// consoleCalls are the controller endpoints that the console polls or that its table pages request.
var consoleCalls = []string{
	"/v1/status", "/v1/activity", "/v1/events", "/v1/instances", "/v1/jobs", "/v1/scale", "/v1/gaps", "/queries", "/tables",
	"/v1/tables?limit=200&sort=name", "/v1/tables?limit=200&sort=-bytes", "/v1/tables?limit=200&find=99",
	"/v1/tables/table_0000/segments?limit=200&sort=-created", "/v1/tables/table_0000/consuming", "/v1/tables/table_0000/versions",
	"/tables/table_0000", "/tables/table_0000/indexes",
}

// CallTime is the worst observed latency of an endpoint that the web console calls.
type CallTime struct {
	Path    string
	Slowest time.Duration
	Bytes   int
}

// callTimes requests each endpoint five times, and returns the slowest first.
func (b *controllersBench) callTimes(ctx context.Context) ([]CallTime, error) {
	var all []CallTime
	for _, path := range consoleCalls {
		if err := b.until(ctx, "GET", b.members[0].http, path, ""); err != nil { // untimed retries, because a new leader may not be ready yet
			return nil, err
		}
		t := CallTime{Path: path}
		for range 5 {
			start := time.Now()
			raw, err := b.request(ctx, "GET", b.members[0].http, path, "")
			if err != nil {
				return nil, err
			}
			t.Slowest, t.Bytes = max(t.Slowest, time.Since(start)), len(raw)
		}
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b CallTime) int { return int(b.Slowest - a.Slowest) })
	return all, nil
}

// runSideCommand runs the optional shell command in Options.Beside, such as a browser test, against
// the cluster.
func (b *controllersBench) runSideCommand(ctx context.Context) error {
	if b.o.Beside == "" {
		return nil
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", b.o.Beside)
	cmd.Env = append(os.Environ(), "UI_URL=http://"+b.members[0].http, "UI_PASSWORD="+benchPassword)
	cmd.Stdout, cmd.Stderr = b.log, b.log
	return cmd.Run()
}

func printCalls(w io.Writer, calls []CallTime) {
	for _, c := range calls[:min(3, len(calls))] {
		fmt.Fprintf(w, "| console: `GET %s`, slowest of five | %v, %d kB |\n", c.Path, c.Slowest.Round(time.Millisecond), c.Bytes/1000)
	}
}
