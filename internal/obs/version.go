package obs

import (
	"fmt"
	"runtime/debug"
	"time"
)

// release is the version that this source is, or will be, released as. Every build derives its
// version from it, and scripts/build/version.sh reads the next line.
const release = "0.1.0"

// linkedVersion is set by scripts/build/release.sh, which omits Go's version control information so
// that a copy of the source without Git produces the same binary.
var linkedVersion string

// BuildVersion returns the version of this binary: "0.1.0" for a release, and
// "0.1.0-dev.<commit time>.g<revision>[.dirty]" otherwise, or "0.1.0-dev" if the commit is unknown.
func BuildVersion() string {
	if linkedVersion != "" {
		return linkedVersion
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return deriveVersion(info)
}

// deriveVersion uses the same format as scripts/build/version.sh.
func deriveVersion(info *debug.BuildInfo) string {
	if info.Main.Version == "v"+release {
		return release
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	version := release + "-dev"
	if committed, err := time.Parse(time.RFC3339, settings["vcs.time"]); err == nil {
		version += fmt.Sprintf(".%d.g%.12s", committed.Unix(), settings["vcs.revision"])
	}
	if settings["vcs.modified"] == "true" {
		version += ".dirty"
	}
	return version
}
