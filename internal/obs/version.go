package obs

import "runtime/debug"

// Version is the release, set by the linker; a build without it shows the
// module's version-control revision.
var Version = ""

// BuildVersion returns the version of this binary.
func BuildVersion() string {
	if Version != "" {
		return Version
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" && len(s.Value) >= 12 {
				return "dev-" + s.Value[:12]
			}
		}
	}
	return "dev"
}
