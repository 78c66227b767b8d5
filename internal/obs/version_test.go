package obs

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestDeriveVersion(t *testing.T) {
	checkout := func(module, modified string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: module}, Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef"},
			{Key: "vcs.time", Value: "2001-09-09T01:46:40Z"},
			{Key: "vcs.modified", Value: modified},
		}}
	}
	for _, c := range []struct {
		name   string
		info   *debug.BuildInfo
		suffix string
	}{
		{"unknown commit", &debug.BuildInfo{}, "-dev"},
		{"tag", checkout("v"+release, "false"), ""},
		{"other tag", checkout("v0.0.1", "false"), "-dev.1000000000.g0123456789ab"},
		{"tag with changes", checkout("v"+release+"+dirty", "true"), "-dev.1000000000.g0123456789ab.dirty"},
	} {
		if got := deriveVersion(c.info); got != release+c.suffix {
			t.Errorf("%s: got %s, want %s", c.name, got, release+c.suffix)
		}
	}
}

func TestChartHasReleaseVersion(t *testing.T) {
	chart, err := os.ReadFile("../../deploy/helm/alluvium/Chart.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(chart), "\nversion: "+release+"\n") {
		t.Errorf("Chart.yaml must have version %s", release)
	}
}
