package fragcodec

import (
	"fmt"
	"strconv"
)

// The supported fragment versions. During a rolling upgrade, each server registers the newest
// version that it reads, and brokers encode for that version.
//
// Any addition to a fragment or its response increments newestFragment. Encoding it for an older
// version must fail if omitting it would change the result. A new expression gets a new tag and a
// changed aggregate state gets a new ID, so that older servers reject them. Raise oldestFragment
// once no supported release writes it.
const (
	oldestFragment = 8
	newestFragment = 10
)

// perCommitFragment is the first version that supports TimeSpan.PerCommit.
const perCommitFragment = 9

// structuredKeyFragment is the first version in which servers hash jsonb values and records by their
// contents. An older server would send such a key to a different receiver.
const structuredKeyFragment = 9

// WindowFragment is the first version in which a stage can contain window functions.
const WindowFragment = 10

// knownCap lowers FragmentVersion, so that tests can build an older release:
// -ldflags "-X github.com/alluviumdb/alluvium/query/plan/fragcodec.knownCap=1".
var knownCap string

// FragmentVersion is the newest version of fragments that this program knows.
var FragmentVersion = knownFragment()

func knownFragment() uint32 {
	if limit, err := strconv.ParseUint(knownCap, 10, 8); err == nil {
		return min(newestFragment, uint32(limit))
	}
	return newestFragment
}

// CommonFragment returns the version to use for a server, given the version that it registered.
// Encode rejects the result if the server is older than the previous release.
func CommonFragment(server uint32) uint32 {
	// Never return 0, which Encode would interpret as the newest version.
	return min(max(server, 1), FragmentVersion)
}

func checkVersion(v uint32) error {
	if v < oldestFragment || v > FragmentVersion {
		return fmt.Errorf("%w: got version %d, but this release supports versions %d to %d", ErrFragment, v, oldestFragment, FragmentVersion)
	}
	return nil
}
