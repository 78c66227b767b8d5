package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// suiteNames lists the suites of All in the order in which they run. TPC-DS takes longest and
// comes last, so that an interrupted run has finished as many suites as possible.
var suiteNames = []string{"ingest", "freshness", "qps", "tpch", "flat", "ssb-joined", "hits", "pinot", "distributed", "tpcds"}

// Environment records what was measured, where and when.
type Environment struct {
	Date      string `json:"date"`
	Processor string `json:"processor"`
	SIMD      string `json:"simd"`
	Cores     int    `json:"cores"`
	MemoryGiB int64  `json:"memory_gib"`
	Version   string `json:"version"`
	Commit    string `json:"commit"`
	// Binary is the SHA-256 of the binary under test.
	Binary string `json:"binary"`
}

// runResults holds the results of the suites that have finished, by suite name.
type runResults struct {
	Environment Environment `json:"environment"`
	// Queries holds the suites that compare Alluvium with its peers.
	Queries map[string]*Result `json:"queries"`
	// Tables holds the Markdown of the other suites.
	Tables map[string]string `json:"tables"`
}

// Resume replaces rr with the results saved in path, if they are for the same binary and hardware.
func (rr *runResults) Resume(path string) error {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var last runResults
	if err := json.Unmarshal(raw, &last); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	last.Environment.Date, last.Environment.Commit = rr.Environment.Date, rr.Environment.Commit
	if last.Environment == rr.Environment {
		*rr = last
	}
	return nil
}

// Save writes the results to path for Resume.
func (rr *runResults) Save(path string) error {
	raw, err := json.MarshalIndent(rr, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, raw, 0o644)
}
