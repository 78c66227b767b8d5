package pgtime_test

import (
	"archive/zip"
	"go/build"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/pgtime"
)

func TestZoneNames(t *testing.T) {
	for _, name := range pgtime.ZoneNames {
		if _, err := pgtime.LoadZone(strings.ToLower(name)); err != nil && pgtime.UnsupportedAbbreviation(name) == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	database, err := zip.OpenReader(filepath.Join(build.Default.GOROOT, "lib", "time", "zoneinfo.zip"))
	if err != nil {
		t.Skip("the Go distribution has no time zone database: ", err)
	}
	defer database.Close()
	for _, f := range database.File {
		if !slices.Contains(pgtime.ZoneNames, f.Name) {
			t.Errorf("zone_names.txt lacks %s", f.Name)
		}
	}
}
