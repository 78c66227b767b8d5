package admincmd

import (
	"os"
	"strings"
	"testing"
)

// runSize returns the output of the size command.
func runSize(args string) string {
	cmd := newSize()
	var out strings.Builder
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs(strings.Fields(args))
	cmd.SilenceUsage = true
	cmd.Execute() // any error is printed to out
	return out.String()
}

func TestSize(t *testing.T) {
	f := func(args string, want ...string) {
		t.Helper()
		out := runSize(args)
		got := strings.Join(strings.Fields(out), " ")
		for _, w := range want {
			if !strings.Contains(got, w) {
				t.Errorf("%s: no %q in\n%s", args, w, out)
			}
		}
	}
	f("--rows-per-second 10", "2 servers with 8 cores", "1.17 GB in the deep store")
	f("--rows-per-second 10 --replicas 3", "3 servers")
	f("--rows-per-second 1212121 --replicas 1 --retention 1h", "ingestion 1 cores", "building segments 1.58 cores")
	f("--rows-per-second 1000 --stored-bytes 100 --retention 1000d", "deep store 8,640 GB", "disks 24,686 GB", "26 servers")
	f("--rows-per-second 1 --queries-per-second 7000 --query-ms 10", "queries 70 cores", "14 servers")
	f("--rows-per-second 10000 --queries-per-second 10 --query-kind heavy --query-covers 1d --retention 20m", "CPU per query 37 ms")
	f("--rows-per-second 10000 --queries-per-second 50000 --query-kind lookup", "queries 8.8 cores", "2 brokers with 13 cores")
	f("--rows-per-second 1 --partitions 1000 --retention 1000d", "segments 1,000,000", "housekeeping 7.27 USD")
	f("--rows-per-second 1 --keys 1e9 --writes-per-second 10", "key memory per server 23 GB", "they can use 3 GB", "ingestion 157 USD")
	f("--retention soon --busy 2 --query-kind odd --query-ms NaN", "--rows-per-second is required",
		`--retention: "soon"`, "--busy must", "--query-kind must", "--query-ms must")
}

func TestSizeRatesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	perRows := " CPU ms per " + rounded(measuredRows) + " rows |"
	for _, rate := range []string{
		rounded(demoRecordBytes) + "-byte records from Kafka | " + rounded(ingestedRows) + " rows",
		"segments | " + rounded(builtRows) + " rows",
		"(d01, over HTTP) | " + rounded(queryKinds["lookup"].ms) + " CPU ms |",
		"(d03) | " + rounded(queryKinds["dashboard"].ms) + perRows,
		"(d02) | " + rounded(queryKinds["heavy"].ms) + perRows,
	} {
		if !strings.Contains(string(page), rate) {
			t.Errorf("the reference rates in docs/operations/sizing.md lack %q", rate)
		}
	}
}

func TestSizeMatchesDocumentedExample(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "\nalluvium size ")
	args, rest, _ := strings.Cut(rest, "\n```\n```\n")
	want, _, _ := strings.Cut(rest, "```")
	if got := runSize(args); got != want {
		t.Errorf("docs/operations/sizing.md does not have\n%s", got)
	}
}
